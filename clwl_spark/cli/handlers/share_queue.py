"""`clwl share-queue`: simulate a queue-sharing group."""

from collections.abc import Sequence
from typing import TypeVar

from clwl_spark.analyses.shared_queue.simulation import SharingResult
from clwl_spark.cli.commands.share_queue import ShareQueueWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.screen import Screen
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.cli.work import at_work
from clwl_spark.errors import UsageError
from clwl_spark.render.shared_queue import render
from clwl_spark.services.share_queue import FOOTPRINT, ShareQueueOptions, share_queue

_Number = TypeVar("_Number", int, float)


def run(common: Common, options: ShareQueueWords) -> int:
    """Simulate the group, and return the exit code."""
    wanted = parse_options(options)
    settings = settings_of(common)
    # A settings file names a lake for all commands, even when there is nothing to look up in it.
    looks_up = wanted.is_named or common.lake or common.catalog or options.snapshot is not None
    if looks_up and (settings.lake or settings.catalog):
        wanted.check_lookup()
        with at_work("share-queue", common, uses=FOOTPRINT) as work:
            _show(work.screen, share_queue(work.context, wanted))
    else:
        _show(screen_of(common, settings, "share-queue"), share_queue(None, wanted))
    return 0


def parse_options(options: ShareQueueWords) -> ShareQueueOptions:
    """Convert the command's options to the service's."""
    return service_options(
        ShareQueueOptions,
        options,
        put=_pairs("--put", options.put, float),
        get=dict(_pairs("--get", options.get, int)),
        busy=dict(_pairs("--busy", options.busy, float)),
    )


def _show(screen: Screen, result: SharingResult) -> None:
    screen.document(result.to_json())
    screen.show(render(result))


def _pairs(option: str, texts: Sequence[str], kind: type[_Number]) -> list[tuple[str, _Number]]:
    """Parse the `QM=NUMBER` values of an option."""
    pairs = []
    for text in texts:
        qmgr, _, number = text.rpartition("=")
        try:
            value = kind(number)
        except ValueError:
            qmgr, value = "", kind()
        if not qmgr:
            what = "a whole number" if kind is int else "a number"
            raise UsageError(
                f"invalid {option} {text}: expected a queue manager and {what}, such as "
                f"{option} QM1=1"
            )
        pairs.append((qmgr, value))
    return pairs
