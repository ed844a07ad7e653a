"""How to route, as the settings say."""

from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.routing.engines.batch import RouteOptions
from clwl_spark.settings import Settings


def route_options(settings: Settings) -> RouteOptions:
    """The settings that routing takes."""
    return RouteOptions(
        wanted=settings.wanted,
        binding_ttl=settings.binding_ttl,
        duplicates=Duplicates(settings.duplicates),
        operator=settings.stateful_operator,
        exit_function=settings.exit,
        message_exit=settings.message_exit,
        worker_memory_mib=settings.worker_memory_mib,
        state_partitions=settings.state_partitions,
        engine=settings.engine,
    )
