"""What a new host gets when it has what it needs: its definitions carried out, and traced."""

import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clwl_spark.mq.algorithm.ladder import RECENTLY_USED
from clwl_spark.paths.changes.changed_tables import changed_by_words
from clwl_spark.paths.engine import Paths
from clwl_spark.paths.flows import Flow
from clwl_spark.paths.network import network_of
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.studies.explain.wording import reasons_why
from clwl_spark.studies.trace.trace import TraceRequest
from clwl_spark.tables import columns as c

_NOWHERE: Final = "no queue manager on the route sees it as a host"


def tried(
    lake: TableSource, request: TraceRequest, new: str, commands: Sequence[str]
) -> tuple[float, str]:
    """The share of a put's messages that a new host gets after some commands.

    Args:
        lake: with topology.
        request: the put; it names its snapshot.
        new: the new host.
        commands: MQSC, carried out on it.

    Returns:
        The share, 0 to 1; and where it is 0, why.

    Raises:
        InputError: MQ would refuse a command.
    """
    snapshot_id = str(request.snapshot_id)
    changed = lake
    if commands:
        with tempfile.TemporaryDirectory() as folder:
            script = Path(folder) / "new_host.mqsc"
            lines = [f"Starting MQSC for queue manager {new}.", *commands]
            script.write_text("".join(f"{x}\n" for x in lines), encoding="utf-8")
            changed = changed_by_words(lake, snapshot_id, (), [script]).changed
    paths = Paths(network_of(changed, snapshot_id, request.links), request.ladder)
    flow = paths.flow(request.place, request.most_hops)
    share = sum(x for end, x in flow.eventual.items() if end.has_arrived and end.qmgr == new)
    return (share, "") if share > 0 else (0.0, next(_losses(flow, new, paths), _NOWHERE))


def _losses(flow: Flow, new: str, paths: Paths) -> Iterator[str]:
    """Yield the failures on the new host, and then the rules that eliminate it on the way."""
    yield from (x.detail for x in flow.eventual if x.is_harm and x.qmgr == new)
    for request in (x.request(paths.network.snapshot_id) for x in paths.steps):
        here = paths.plans[request]
        rows = here.candidates
        words = reasons_why(rows, request.qmgr, request.via, paths.ladder.semantics.algorithm)
        own = [
            (row[c.ELIMINATED_BY] or RECENTLY_USED, why)
            for row, why in zip(rows, words, strict=True)
            if row[c.DEST_QMGR] == new
        ]
        if own:
            number, why = max(own)
            limit = (
                f"CLWLMRUC({here.clwlmruc}) on {request.qmgr} limits messages to the other hosts"
            )
            yield f"at {request.qmgr}, rule {number}: {why or limit}"
