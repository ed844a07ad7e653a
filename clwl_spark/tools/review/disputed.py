"""Find the changes whose effect can be hidden by a full repository's cluster cache.

If a DEFINE omits an attribute, the snapshot has the repository's value. That value may be stale, so
messages can seem to fail already, and a command that sets it can seem to change nothing.

Source: SEMANTICS 11, "Stale cluster caches".
"""

from collections.abc import Sequence
from operator import attrgetter

from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.routing.paths.caches import StaleRecord, adopted_records, default_row
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import group_by
from clwl_spark.snapshots.default_view import cached_columns
from clwl_spark.tables import columns as c
from clwl_spark.tools.review.acceptance import Concern, named
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.statements import QmgrObjectKey, ScriptStatement


def disputed_concerns(
    before: Network, after: Network, statements: Sequence[ScriptStatement]
) -> list[Concern]:
    """Return a finding for each object whose change may do harm if the repository is wrong."""
    concerns: dict[QmgrObjectKey, Concern] = {}
    by_object: dict[QmgrObjectKey, list[ScriptStatement]] = group_by(statements, attrgetter("key"))
    # Each record is a repository's cached copy of an object, whose values the snapshot has adopted.
    for record in adopted_records(before):
        own_statements = by_object.get(record.key, [])
        added = [statement for statement in own_statements if not statement.is_removed]
        if record.key in concerns or not _may_hide_harm(record, before, after, added):
            continue
        check = f"{commands.display(record.kind.upper(), record.name, 'ALL')} on {record.host}"
        finding = change_finding(
            Kind.UNCONFIRMED,
            Verdict.UNKNOWN,
            f"the effect on {record.name} depends on its earlier state, which is unclear: "
            f"{record.text}",
            [statement.cause for statement in added or own_statements],
            about=(record.host, record.name),
            value=record.values(record.cached),
            fix=f"review the change against a current dump of {record.host}, from dmpmqcfg -a",
            confirm=check,
        )
        concerns[record.key] = named(finding, Put(record.host, record.name))
    return [*concerns.values()]


def _may_hide_harm(
    record: StaleRecord, before: Network, after: Network, added: Sequence[ScriptStatement]
) -> bool:
    """Return whether a change sets the cached value, or withdraws an object cached as disabled.

    The disputed attributes are those that the snapshot took from a repository's cache. If the
    cached value is stale, a command that seems to repeat it really changes the object. Likewise, an
    object that seems to be disabled may really have been in use until it was withdrawn.
    """
    old = default_row(before, record.table, record.cached)
    new = default_row(after, record.table, record.cached)
    # A weight only shifts shares, which is not harm.
    disputed = cached_columns(old).intersection(record.columns) - {c.CLWLWGHT}
    # The change deletes the object, or takes it out of the cluster.
    if not new:
        return any(old[column] is False for column in disputed & {c.PUT_ENABLED, c.PUB_ENABLED})
    stated = {keyword for statement in added for keyword in statement.keywords}
    # The value looks unchanged, but now comes from the definition and no longer from the cache.
    return any(
        new[column] == old[column]
        and (column not in cached_columns(new) or KEYWORDS[record.table][column] in stated)
        for column in disputed
    )
