"""JMS destination URIs: `queue://QMGR/QUEUE?options` and `topic://STRING?options`."""

import re
from typing import Final, NamedTuple

from clwl_spark.errors import UsageError
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.rows import without_empty, without_keys

URI: Final = r"^(?:queue://(?P<qmgr>[^/]*)/(?P<queue>[^?]+)|topic://(?P<topic>[^?]+))(?:[?].*)?$"
SCHEMES: Final = ("queue://", "topic://")


class JmsDestination(NamedTuple):
    """The object name, object queue manager and object type that a put names."""

    object_name: str
    object_qmgr: str = ""
    object_type: str = ObjectType.QUEUE.value


def parse_destination(
    name: str, object_qmgr: str = "", object_type: str = ObjectType.QUEUE.value
) -> JmsDestination:
    """Split a JMS URI into object name, queue manager and type. A plain name is kept as it is.

    Raise `UsageError` if the URI is incomplete, or contradicts the other arguments.
    """
    if not name.startswith(SCHEMES):
        return JmsDestination(name, object_qmgr, object_type)
    if not (uri := re.match(URI, name)):
        raise UsageError(
            f"{name} is not a valid JMS destination. Use queue:///QUEUE, queue://QMGR/QUEUE or "
            "topic://STRING"
        )
    if uri["topic"]:
        return JmsDestination(uri["topic"], object_qmgr, ObjectType.TOPIC.value)
    if object_type == ObjectType.TOPIC or len({uri["qmgr"], object_qmgr} - {""}) > 1:
        raise UsageError(
            f"{name} contradicts the object type or object queue manager that is also given. "
            "Specify only the URI"
        )
    return JmsDestination(uri["queue"], uri["qmgr"] or object_qmgr, object_type)


def queue_name(name: str) -> str:
    """Return the queue in a name or JMS URI; raise `UsageError` for a topic or queue manager."""
    found = parse_destination(name)
    if found != JmsDestination(found.object_name):
        raise UsageError(
            f"{name} names a queue manager or a topic, but only a queue can be used here. Specify "
            "queue:///QUEUE, or use `clwl explain` or `clwl trace` for this destination"
        )
    return found.object_name


def expand_uri(options: object) -> None:
    """Replace a JMS URI in a frozen dataclass's `object_name` by the plain name, in place.

    It also sets `object_qmgr` and `object_type`, if the class has them.
    """
    if str(getattr(options, "object_name", "")).startswith(SCHEMES):
        fields = {x: getattr(options, x) for x in JmsDestination._fields if hasattr(options, x)}
        others = without_empty(without_keys(fields, ["object_name"]))
        found = parse_destination(fields["object_name"], **others)
        for name in fields:
            object.__setattr__(options, name, getattr(found, name))


def without_options(text: str) -> str:
    """Remove a JMS URI's `?key=value` options from a `NAME[=COUNT]` argument, keeping the count."""
    return re.sub(r"\?\w+=[^=&]*(?:&\w+=[^=&]*)*", "", text) if text.startswith(SCHEMES) else text
