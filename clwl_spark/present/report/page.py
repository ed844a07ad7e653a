"""The report as one HTML page: charts and styles within it, no script, nothing fetched."""

from dataclasses import dataclass
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from clwl_spark.checks.findings import Finding
from clwl_spark.paths.model import HARMFUL
from clwl_spark.paths.planned_put import listed
from clwl_spark.pipeline.hops.dispositions import EXPECTED_NOTE, DispositionCounts, amount
from clwl_spark.pipeline.ledger.own_opens import own_opens_notes
from clwl_spark.present.conformity import parts as parts_seen
from clwl_spark.present.report.data import Head, ReportData
from clwl_spark.present.report.figure import Figure, headings
from clwl_spark.present.report.figures.cluster import cluster_figure
from clwl_spark.present.report.figures.flows import flows
from clwl_spark.present.report.figures.missing import failure_figures
from clwl_spark.present.report.figures.publishing import publication_figures
from clwl_spark.present.report.figures.rules import funnel_figure
from clwl_spark.present.report.figures.shares import share_figures
from clwl_spark.present.report.publications import Publication
from clwl_spark.present.report.surprises import MOST, surprises
from clwl_spark.present.report.words import count, counted, joined, moment, named, percent
from clwl_spark.studies.conform.model import Conformity
from clwl_spark.studies.conform.wording import summary

_PAGES: Final = Environment(
    loader=PackageLoader("clwl_spark.present.report"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
_NAMED_SNAPSHOTS: Final = 5
_MOST_CAUSES: Final = 20


@dataclass(frozen=True, slots=True)
class PageSection:
    """One section of the page.

    Attributes:
        key: the section's id.
        title: its heading.
        lead: a sentence below it; blank = none.
        figures: its charts.
        nothing: what stands there if it has none.
        html: what else stands there, as Markup.
    """

    key: str
    title: str
    lead: str
    figures: tuple[Figure, ...]
    nothing: str = ""
    html: str = ""


def page(data: ReportData) -> str:
    """The whole page."""
    findings = surprises(data)
    return _PAGES.get_template("report.html").render(
        data=data,
        title=f"Routing report: {named(_last_part(data.head.lake))}",
        sentence=sentence(data, findings),
        tiles=_tiles(data),
        verdict=data.assessment,
        causes=data.causes[:_MOST_CAUSES],
        problems=_problems(data.dispositions),
        problem_headings=headings("Disposition", "Why", "Put", "Snapshot", "Messages", numbers=1),
        expected_note=EXPECTED_NOTE if data.dispositions.is_expected else "",
        counted=counted,
        facts=_facts(data.head),
        surprises=findings[:MOST],
        more=_more(findings[MOST:]),
        parts=_parts(data),
        count=count,
        named=named,
        safe_svg=Markup,
    )


def sentence(data: ReportData, findings: list[Finding]) -> str:
    """Summarize the report in a few sentences."""
    head = data.head
    totals = data.dispositions.totals
    ends = joined([f"{amount(y)} {x.value.replace('_', ' ')}" for x, y in totals.items()])
    parts = [f"{counted(head.messages, 'message')} produced {counted(head.outcomes, 'outcome')}."]
    if totals:
        kind = "Expected final" if data.dispositions.is_expected else "Final"
        parts.append(f"{kind} dispositions: {ends}.")
    if head.rejected:
        parts.append(f"Routing rejected {counted(head.rejected, 'message')}.")
    if data.dispositions.problems or data.causes:
        return " ".join(parts)
    if findings:
        most = findings[0]
        parts.append(
            f"The largest finding is about {most.object} ({counted(most.messages, 'message')})."
        )
    else:
        parts.append("Nothing unusual was found.")
    return " ".join(parts)


def _last_part(lake: str) -> str:
    """What people call a lake: the last part of its folder or catalog schema."""
    return lake.rstrip("/").rsplit("/", 1)[-1]


def _tiles(data: ReportData) -> list[tuple[str, str, str]]:
    """Return the figure, label and tone of each tile."""
    head, ends = data.head, data.dispositions
    note = " (expected)" if ends.is_expected else ""
    tiles = [
        (amount(y), x.value.replace("_", " ") + note, "no" if x in HARMFUL else "")
        for x, y in ends.totals.items()
    ]
    rejected = (count(head.rejected), "rejected", "no" if head.rejected else "dim")
    return [(count(head.messages), "messages", ""), *tiles, rejected]


def _problems(ends: DispositionCounts) -> list[tuple[str, ...]]:
    """Return a table row for each of the largest problems of the routed messages."""
    rows = []
    for ending, messages in ends.problems[:_MOST_CAUSES]:
        own = [x for x in ends.counts if x.ending == ending]
        puts = [x.put for x in own if x.put]
        names = (listed(x.target for x in puts), listed(x.qmgr for x in puts))
        sent = " from ".join(names) if puts else ""
        cells = (ending.phrase, ending.detail, sent, listed(x.snapshot_id or "" for x in own))
        rows.append((*(x and named(x, 500) for x in cells), amount(messages) if messages else ""))
    return rows


def _facts(head: Head) -> list[tuple[str, str]]:
    """(name, value) of the head."""
    snapshots = [
        f"{named(x.snapshot_id)} ({counted(x.outcomes, 'outcome')}, since {moment(x.valid_from)})"
        for x in head.snapshots[:_NAMED_SNAPSHOTS]
    ]
    if more := head.snapshots[_NAMED_SNAPSHOTS:]:
        snapshots.append(f"{count(len(more))} more")
    return [
        ("Lake", named(head.lake, 300)),
        ("Put times", f"{moment(head.first)} to {moment(head.last)}"),
        ("Snapshots", joined(snapshots) or "none"),
        ("Algorithm", str(head.algorithm)),
        *(("Opens", x) for x in own_opens_notes(head.own_opens)),
    ]


def _more(rest: list[Finding]) -> str:
    """What is left out of the list."""
    if not rest:
        return ""
    return (
        f"{count(len(rest))} more, each affecting at most {counted(rest[0].messages, 'message')}; "
        "clwl report --json lists them. Only the largest findings of each kind are kept."
    )


def _parts(data: ReportData) -> list[PageSection]:
    """The sections with charts, in the page's order."""
    head, shared = data.head, sum(x.messages for x in data.shares)
    lead = ""
    if (more := data.pairs - len(data.shares)) > 0:
        lead = (
            f"The {len(data.shares)} busiest of {count(data.pairs)} object and sender pairs. "
            f"{counted(more, 'other pair')} had {counted(data.paired - shared, 'message')}, "
            f"{percent((data.paired - shared) / max(data.paired, 1))} of the total."
        )
    if any(share.expected is not None for one in data.shares for share in one.shares):
        lead += " Solid bars show routed shares. Hollow bars and brackets show expected shares."
    return [
        PageSection("map", "Cluster map", "", (cluster_figure(data.cluster),)),
        PageSection(
            "shares", "Shares", lead.strip(), tuple(share_figures(data.shares)),
            "No message has a destination.",
        ),
        PageSection("rules", "Rules", "", (funnel_figure(data.funnel, head.algorithm),)),
        PageSection("flows", "Traffic over time", "", (flows(head, data.timeline),)),
        PageSection(
            "failures", "First-hop failures", "", tuple(failure_figures(head, data.failures)),
            "Every put has a route, and nothing was rejected.",
        ),
        *_followed(data.publications),
        *_seen(data.conformity),
    ]  # fmt: skip


def _followed(publications: tuple[Publication, ...]) -> list[PageSection]:
    """The section on publications; none where there are none."""
    if not publications:
        return []
    lead = (
        "The paths of the busiest publications, through topic hosts to their subscriptions. "
        "A topic host forwards each publication to every subscribing queue manager."
    )
    return [
        PageSection("publications", "Publications", lead, tuple(publication_figures(publications)))
    ]


def _seen(conformity: Conformity | None) -> list[PageSection]:
    """The section on records of where messages went; none where there are no records."""
    if conformity is None:
        return []
    lead = summary(conformity)
    html = Markup(parts_seen(conformity, 3))  # noqa: S704  (all names are escaped there)
    return [
        PageSection("conformity", "Predicted and observed routes", lead[0].upper() + lead[1:] + ".",
                    (), html=html)
    ]  # fmt: skip
