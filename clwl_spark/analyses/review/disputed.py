"""Find the changes whose effect can be hidden by a full repository's cluster cache.

If a DEFINE omits an attribute, the snapshot has the repository's value. That value may be stale, so
messages can seem to fail already, and a command that sets it can seem to change nothing.

Source: SEMANTICS 11, "Stale cluster caches".
"""

from collections.abc import Sequence

from clwl_spark.analyses.mqsc.findings import Kind, change_finding
from clwl_spark.analyses.mqsc.statements import ScriptStatement
from clwl_spark.analyses.review.acceptance import Concern, named
from clwl_spark.mq import commands
from clwl_spark.mq.attributes import KEYWORDS
from clwl_spark.paths.caches import StaleRecord, adopted_records, default_row
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network
from clwl_spark.paths.verdicts import Verdict
from clwl_spark.snapshots.default_view import cached_columns
from clwl_spark.tables import columns as c


def disputed_concerns(
    before: Network, after: Network, statements: Sequence[ScriptStatement]
) -> list[Concern]:
    """Return a finding for each object whose change may do harm if the repository is wrong."""
    found: dict[tuple[str, str, str], Concern] = {}
    for x in adopted_records(before):
        own = [y for y in statements if y.key == x.key]
        if x.key in found or not _may_hide_harm(x, before, after, own):
            continue
        check = f"{commands.display(x.kind.upper(), x.name, 'ALL')} on {x.host}"
        finding = change_finding(
            Kind.UNCONFIRMED,
            Verdict.UNKNOWN,
            f"the effect on {x.name} depends on its earlier state, which is unclear: {x.text}",
            [y.cause for y in own if not y.is_removed] or [y.cause for y in own],
            about=(x.host, x.name),
            value=x.values(x.cached),
            fix=f"review the change against a current dump of {x.host}, from dmpmqcfg -a",
            confirm=check,
        )
        found[x.key] = named(finding, Put(x.host, x.name))
    return [*found.values()]


def _may_hide_harm(
    record: StaleRecord, before: Network, after: Network, statements: Sequence[ScriptStatement]
) -> bool:
    """Return whether a change sets the cached value, or withdraws an object cached as disabled."""
    old, new = (default_row(x, record.table, record.cached) for x in (before, after))
    # A weight only shifts shares, which is not harm.
    disputed = cached_columns(old).intersection(record.columns) - {c.CLWLWGHT}
    if not new:
        return any(old[x] is False for x in disputed & {c.PUT_ENABLED, c.PUB_ENABLED})
    stated = {y for x in statements if not x.is_removed for y in x.keywords}
    return any(
        new[x] == old[x] and (x not in cached_columns(new) or KEYWORDS[record.table][x] in stated)
        for x in disputed
    )
