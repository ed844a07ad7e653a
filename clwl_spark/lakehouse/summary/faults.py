"""Give a stored failure the same identity, and so the same key, as `diagnose` and `review` do.

The lake blames the definition to fix, such as an alias. A key names what is missing, such as the
alias's target, so that it no longer matches once the alias has another fault.

The lake stores an ending for each failed message. The `Fault` behind it, from which the key is
built, is found only by following the put through its snapshot again.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from typing import NamedTuple

from clwl_spark.lakehouse.backlogs.routes import plan_privately
from clwl_spark.lakehouse.counts.dispositions import EndingCount
from clwl_spark.routing.links.hops import OpenPaths, paths_by_snapshot
from clwl_spark.routing.paths.model import Ending, Fault, Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.root_causes import at_root
from clwl_spark.routing.planning.plans import RuleSet
from clwl_spark.snapshots.catalog import snapshot_catalog
from clwl_spark.snapshots.table_source import TableSource


class _Kind(NamedTuple):
    """A kind of failure. The `detail` is a field because two endings compare equal without it."""

    ending: Ending
    detail: str


def with_traced_faults(
    failures: Sequence[EndingCount], lake: TableSource, paths_of: OpenPaths, rule_set: RuleSet
) -> list[EndingCount]:
    """Return the failures, each with the fault that `diagnose` would name for it in `traced`.

    Failures with the same ending and detail share a fault, so only one example put of each kind is
    followed again, in the snapshot that it failed in.
    """
    by_snapshot: dict[str, dict[_Kind, Put]] = defaultdict(dict)
    for example in _one_of_each_kind(failures, lake):
        network = paths_of(example.snapshot_id).network
        if example.put and not _is_unknown_name(example.ending, network):
            by_snapshot[example.snapshot_id][_kind(example.ending)] = example.put
    if not by_snapshot:
        return list(failures)

    # This calls `_trace` with the lake's tables, in a private session if that saves Spark jobs.
    faults = plan_privately(partial(_trace, by_snapshot, rule_set), lake, rule_set)
    return [failure._replace(traced=faults.get(_kind(failure.ending))) for failure in failures]


def _one_of_each_kind(failures: Sequence[EndingCount], lake: TableSource) -> list[EndingCount]:
    """Pick an example of each kind of failure that can be traced.

    It needs an MQ reason code, and its put and its snapshot must be known. The examples are sorted
    by snapshot, so that each snapshot is opened once.
    """
    valid_snapshot_ids = {ref.snapshot_id for ref in snapshot_catalog(lake, or_empty=True).refs}
    example_by_kind = {
        _kind(failure.ending): failure
        for failure in failures
        if failure.ending.reason and failure.put and failure.snapshot_id in valid_snapshot_ids
    }
    return sorted(example_by_kind.values(), key=lambda example: example.snapshot_id)


def _kind(ending: Ending) -> _Kind:
    return _Kind(ending, ending.detail)


def _is_unknown_name(ending: Ending, network: Network) -> bool:
    """Return whether a failure blames a queue that does not exist on its own queue manager.

    Such an ending already names what is missing, so it needs no trace. There may be thousands.
    """
    # `owner` is where the blamed `object` has to be fixed, and `qmgr` is where the message ends.
    return ending.owner == ending.qmgr and not network.queue(ending.owner, ending.object)


def _trace(
    by_snapshot: Mapping[str, Mapping[_Kind, Put]], rule_set: RuleSet, source: TableSource
) -> dict[_Kind, Fault]:
    """Follow each example put again, and return the fault behind its stored ending."""
    paths_of = paths_by_snapshot(source, rule_set)
    faults = {}
    for snapshot_id, puts in by_snapshot.items():
        paths = paths_of(snapshot_id)
        flows = paths.flows(set(puts.values()))
        for kind, put in puts.items():
            for traced in flows[put].problems:  # A put can fail in several ways.
                if _is_stored_as(traced, kind.ending, paths.network):
                    faults[kind] = traced.fault
    return faults


def _is_stored_as(traced: Ending, stored: Ending, network: Network) -> bool:
    """Return whether a traced ending is the failure that the lake has stored."""
    is_same_failure = (traced.qmgr, traced.reason) == (stored.qmgr, stored.reason)
    # The lake stores an ending with its root cause, so the traced one is reduced to that too.
    root_cause = at_root(network, traced).stored_cause
    return is_same_failure and root_cause == stored.stored_cause
