"""The option --put, which states an hour's traffic instead of the lake's."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from clwl_spark.cli.base.options import flag
from clwl_spark.errors import UsageError
from clwl_spark.mq import jms

if TYPE_CHECKING:
    from clwl_spark.routing.paths.put_volume import PutVolume

stated_puts = partial(
    flag,
    "--put QM:O[=N]",
    "Check the assertions with N puts per hour to queue O on queue manager QM, such as "
    "QM1:ORDERS=3000, instead of the loaded messages. May be repeated.",
    default=(),
)


def put_volumes(puts: Sequence[str | PutVolume]) -> list[PutVolume]:
    """Parse --put values into a queue manager, an object and a message count each."""
    return [_parse_put(put) if isinstance(put, str) else put for put in puts]


def parse_object_count(text: str) -> tuple[str, int] | None:
    """Parse `NAME` or `NAME=COUNT`. Return None if the name is blank or the count not positive."""
    name, equals, number = text.rpartition("=")
    name, count = (name, number) if equals else (text, "1")
    return (name, int(count)) if name and count.isdecimal() and int(count) else None


def _parse_put(text: str) -> PutVolume:
    from clwl_spark.routing.paths.put_volume import PutVolume

    qmgr, _, rest = text.partition(":")
    if not qmgr or not (parsed := parse_object_count(jms.without_options(rest))):
        raise UsageError(
            f"invalid --put {text}: expected QM:OBJECT or QM:OBJECT=COUNT with a positive "
            "count, such as QM1:ORDERS=3"
        )
    return PutVolume(qmgr, parsed[0], messages=float(parsed[1]))
