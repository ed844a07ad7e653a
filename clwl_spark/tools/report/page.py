"""Word the report's findings, and build its single HTML file.

The file has the explorer's scripts and styles, and saved copies of the documents that they request.

A *surprise* is a finding of the report about the routes, as opposed to a cause of failures. Its
`confirm` is the command that explains it.
"""

import json
import re
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, replace
from enum import StrEnum
from hashlib import sha256
from html import escape
from importlib.resources import files
from shlex import quote
from typing import Any, Final, TypeVar

from clwl_spark.cli.screen.terminal import printable
from clwl_spark.cli.screen.wording import display_name, format_count, format_share, object_at_qmgr
from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.lakehouse.runs.run_record import own_opens_notes
from clwl_spark.mq.algorithm.rules import BY_NUMBER, EXIT, ORDER, PUT_ENABLED, RESUMED
from clwl_spark.mq.text.plurals import counted
from clwl_spark.mq.vocabulary import ObjectType, RejectError, reason_text
from clwl_spark.routing.paths.findings import Finding, Impact, finding_sort_key
from clwl_spark.rows import Row
from clwl_spark.tools.conform import screen as conform
from clwl_spark.tools.conform.causes import verdict_summary
from clwl_spark.tools.report.data import ChannelFinding, Deviation, FailedPuts, ReportData


class SurpriseKind(StrEnum):
    """The kinds of finding that the report makes about routed messages."""

    FAILS = "FAILS"
    REJECTED = "REJECTED"
    DEVIATES = "DEVIATES"
    HELD = "HELD"
    AVOIDED = "AVOIDED"
    MOVED = "MOVED"
    IDLE = "IDLE"
    LATE = "LATE"


_OnPut = Deviation | ChannelFinding | FailedPuts
_Found = TypeVar("_Found", ChannelFinding, FailedPuts)


def _surprise(kind: SurpriseKind, about: str, messages: int, text: str, ask: str = "") -> Finding:
    """Return a notable fact about routed messages for the HTML report, rated only as a risk.

    `about` names its object, and `ask` is the command that explains it.
    """
    return Finding(kind, "", about, text, "", Impact.RISK, confirm=ask, recorded=messages)


def surprise_json(finding: Finding) -> dict[str, Any]:
    return {
        "kind": finding.kind,
        "about": finding.object,
        "messages": finding.messages,
        "sentence": finding.summary,
        "ask": finding.confirm,
    }


def route_findings(data: ReportData) -> list[Finding]:
    """Return the report's failed puts, skewed shares and idle channels, most messages first."""
    ranked = sorted(
        _all_findings(data), key=lambda finding: (finding_sort_key(finding), finding.summary)
    )
    # Each suggested command gets the option that names the lake.
    lake_option = data.head.place
    return [
        replace(finding, confirm=f"{finding.confirm} {lake_option}")
        if finding.confirm and lake_option
        else finding
        for finding in ranked
    ]


def _all_findings(data: ReportData) -> Iterator[Finding]:
    def of_record(describe: Callable[[_Found], Finding], record: _Found) -> Finding:
        # The newest snapshot is the default, so the suggested command needs no --snapshot for it.
        if record.snapshot_id == data.head.newest:
            record = replace(record, snapshot_id="")
        return _with_via_option(describe(record), record, data)

    # `failed_choices` covers every hop, and the rows of `failures` only the first.
    for failure in data.failed_choices or data.failures.rows:
        yield of_record(_failed_puts_finding, failure)
    for error, messages in data.failures.rejected.items():
        why = why_rejected(error)
        name = display_name(error)
        text = f"{counted(messages, 'message was', 'messages were')} rejected with {name}"
        yield _surprise(
            SurpriseKind.REJECTED, name, messages, f"{text}: {why}." if why else f"{text}."
        )
    for qmgr, messages in data.failures.out_of_order.items():
        text = (
            f"{counted(messages, 'outcome')} on {display_name(qmgr)} arrived out of order. "
            "A higher put_seq had already been routed, so the predicted destination may differ "
            "from the real one."
        )
        yield _surprise(SurpriseKind.LATE, display_name(qmgr), messages, text)
    for deviation in data.deviations:
        yield _with_via_option(_deviation_finding(deviation), deviation, data)
    yield from map(_moved_finding, data.moves)
    yield from (of_record(_channel_down_finding, channel) for channel in data.held)
    yield from (of_record(_avoided_channel_finding, channel) for channel in data.avoided)
    yield from (of_record(_idle_channel_finding, channel) for channel in data.idle)


def _with_via_option(finding: Finding, record: _OnPut, data: ReportData) -> Finding:
    """Add `--via CLUSTER` to a finding's `clwl explain` command, if its puts need that option.

    They do if they mostly arrive over cluster channels, as on a gateway, where MQ can route them
    differently from local puts. `record` is the data that the finding describes.
    """
    reason = record.reason if isinstance(record, FailedPuts) else 0
    is_received = (record.qmgr, record.object_name, reason) in data.received
    if finding.confirm and is_received:
        return replace(finding, confirm=f"{finding.confirm} --via CLUSTER")
    return finding


def _failed_puts_finding(failure: FailedPuts) -> Finding:
    name = object_at_qmgr(failure.object_name, failure.object_qmgr)
    # `asked` counts all puts to the object on this sender, including the successful ones.
    if failure.asked == 1:
        which = "The only message"
    elif failure.messages == failure.asked > 1:
        which = f"All {counted(failure.messages, 'message')}"
    else:
        which = f"{format_count(failure.messages)} of {counted(failure.asked, 'message')}"
    return _surprise(
        SurpriseKind.FAILS,
        name,
        failure.messages,
        f"{which} put on {display_name(failure.qmgr)} to {name} failed with "
        f"{reason_text(failure.reason)}.",
        _explain_command(failure, failure.object_qmgr, failure.snapshot_id),
    )


_REJECTED: Final[Mapping[str, str]] = {
    RejectError.NO_QMGR: "qmgr is missing",
    RejectError.NO_PUT_SEQ: "put_seq is missing",
    RejectError.NO_PUT_TIME: "put_time is missing",
    RejectError.UNKNOWN_OBJECT_TYPE: "object_type is not QUEUE or TOPIC",
    RejectError.NO_OBJECT: "object_name is missing",
    RejectError.UNKNOWN_BIND: "bind is not a valid MQ bind option",
    RejectError.UNKNOWN_VIA: "via is not LOCAL or CLUSTER",
    RejectError.BAD_NUMBER: "put_seq or open_id is not a 64-bit integer",
    RejectError.BAD_PUT_TIME: "put_time is not a valid timestamp in the years 1 to 9999",
    RejectError.NOT_UTF8: "a name is not valid UTF-8",
    RejectError.BAD_QMGR: "qmgr is not a valid MQ name",
    RejectError.BAD_OBJECT_NAME: "object_name is not a valid MQ name, topic string or JMS URI",
    RejectError.BAD_OBJECT_QMGR: "object_qmgr is not a valid MQ name",
    RejectError.UNKNOWN_SCOPE: "a publication's scope is not ALL or QMGR",
    RejectError.BAD_MESSAGE_ID: "message_id is not hexadecimal (only in a migrated lake)",
    RejectError.BAD_GROUP_ID: "group_id is a placeholder or a rounded number",
    RejectError.NOT_A_PUT: "operation is an MQI call other than MQPUT or MQPUT1",
    RejectError.NO_SNAPSHOT: "no valid snapshot was in effect at put_time",
    RejectError.DUPLICATE: "qmgr, put_seq and message_id match an already routed message",
}


def why_rejected(error: str) -> str:
    return _REJECTED.get(error, "")


def _deviation_finding(deviation: Deviation) -> Finding:
    name = display_name(deviation.object_name)
    return _surprise(
        SurpriseKind.DEVIATES,
        name,
        deviation.misplaced,
        f"{display_name(deviation.dest_qmgr)} received "
        f"{format_share(deviation.share)} of the puts from {display_name(deviation.qmgr)} "
        f"to {name}; {format_share(deviation.expected)} was expected. "
        f"The difference is {format_count(deviation.misplaced)} of "
        f"{counted(deviation.messages, 'message')} ({printable(deviation.reason)}).",
        _explain_command(deviation),
    )


def _moved_finding(change: ChoiceChange) -> Finding:
    command = f"clwl diff {quote(change.previous_id)} {quote(change.snapshot_id)}"
    return _surprise(
        SurpriseKind.MOVED,
        display_name(change.queues[0]),
        change.messages,
        printable(change.sentence),
        command if command.isprintable() else "",
    )


def _channel_down_finding(usage: ChannelFinding) -> Finding:
    return _channel_finding(
        SurpriseKind.HELD,
        usage,
        f"{counted(usage.messages, 'message')} put on {display_name(usage.qmgr)} had to wait for "
        f"{display_name(usage.channel)}, which was not sending.",
    )


def _avoided_channel_finding(usage: ChannelFinding) -> Finding:
    channel = display_name(usage.channel)
    dest = display_name(usage.dest_qmgr)
    status = display_name(usage.status)
    reasons = {
        PUT_ENABLED: f"the instance on {dest} is put-disabled (rule 5)",
        RESUMED: f"{dest} is suspended (rule 7)",
    }
    worse_status = f"it is {status} and another channel has a better status (rule {usage.rule})"
    because = reasons.get(usage.rule or 0, worse_status)
    return _channel_finding(
        SurpriseKind.AVOIDED,
        usage,
        f"{counted(usage.messages, 'message')} put on {display_name(usage.qmgr)} could not use "
        f"{channel} to {dest} because {because}.",
    )


def _idle_channel_finding(usage: ChannelFinding) -> Finding:
    return _channel_finding(
        SurpriseKind.IDLE,
        usage,
        f"{display_name(usage.channel)} to {display_name(usage.dest_qmgr)} got no puts from "
        f"{display_name(usage.qmgr)}, although it was a valid route for "
        f"{counted(usage.messages, 'message')}.",
    )


def _channel_finding(kind: SurpriseKind, usage: ChannelFinding, sentence: str) -> Finding:
    text = f"{sentence} Most were put to {object_at_qmgr(usage.object_name, usage.object_qmgr)}."
    ask = _explain_command(usage, usage.object_qmgr, usage.snapshot_id)
    return _surprise(kind, display_name(usage.channel), usage.messages, text, ask)


def _explain_command(finding: _OnPut, object_qmgr: str = "", snapshot_id: str = "") -> str:
    names = (finding.qmgr, finding.object_name, object_qmgr, snapshot_id)
    if any(name and display_name(name, len(name)) != name for name in names):
        return ""
    arguments = ["clwl explain --from", quote(finding.qmgr), "--object", quote(finding.object_name)]
    if object_qmgr.strip():
        arguments += ["--object-qmgr", quote(object_qmgr)]
    if finding.object_type == ObjectType.TOPIC:
        arguments += ["--object-type TOPIC"]
    if snapshot_id:
        arguments += ["--snapshot", quote(snapshot_id)]
    return " ".join(arguments)


_STATIC: Final = files("clwl_spark") / "tools" / "explorer" / "static"
_IMPORT: Final = re.compile(r'^(import .* from ")\./(.*)(";)$', re.MULTILINE)
_ENTRY: Final = "report.js"


def report_page(
    title: str, documents: Mapping[str, Row], lead: Sequence[str], html: str = ""
) -> str:
    """Return the routing report as one HTML page, whose policy allows only its own scripts.

    Args:
        documents: what the explorer would request, by path and query.
        lead: the paragraphs that are shown where scripts do not run, as in a mail preview.
        html: a last section, which the caller has escaped.
    """
    style = (_STATIC / "explorer.css").read_text(encoding="utf-8")
    modules = json.dumps({"imports": _import_map()})
    start = f'import "clwl/{_ENTRY}";'
    policy = (
        f"default-src 'none'; script-src data: {_csp_hash(modules)} {_csp_hash(start)}; "
        f"style-src {_csp_hash(style)}; img-src data:; base-uri 'none'; form-action 'none'"
    )
    # Without a "<", no name can end the script element.
    saved = json.dumps(documents, default=str, separators=(",", ":")).replace("<", "\\u003c")
    icon = _data_url("image/svg+xml", (_STATIC / "icon.svg").read_text(encoding="utf-8"))
    paragraphs = "".join(f"<p>{escape(printable(paragraph))}</p>" for paragraph in lead)
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{escape(printable(title))}</title>
<link rel="icon" href="{icon}">
<style>{style}</style>
<script type="importmap">{modules}</script>
<script type="module">{start}</script>
</head>
<body class="report">
<header><span class="brand"><img src="{icon}" alt="" width="24" height="24">clwl</span>
<h1>{escape(printable(title))}</h1></header>
<main>
<div id="summary">{paragraphs}<p class="muted">The map and the tables need JavaScript.</p></div>
<div id="content"></div>
<section id="timeline" aria-label="Messages over time" hidden></section>
<div id="stage" hidden><section id="panel" aria-label="Causes" tabindex="0"></section>
<section id="canvas" aria-label="Map"></section></div>
<div id="page"></div>
{html}
</main>
<script type="application/json" id="saved">{saved}</script>
</body>
</html>
"""


def _import_map() -> dict[str, str]:
    """Return a JavaScript import map with the report's script and its imports as data URLs.

    A browser does not import files from a page on disk, and a data URL has no relative paths.
    """
    names = [_ENTRY]
    urls = {}
    for name in names:
        source = _STATIC.joinpath(*name.split("/")).read_text(encoding="utf-8")
        imported = {module for _, module, _ in _IMPORT.findall(source)}
        names += sorted(imported.difference(names))  # The loop goes on to these.
        urls[f"clwl/{name}"] = _data_url("text/javascript", _IMPORT.sub(r"\1clwl/\2\3", source))
    return urls


def _data_url(media_type: str, text: str) -> str:
    return f"data:{media_type};base64,{b64encode(text.encode()).decode()}"


def _csp_hash(text: str) -> str:
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"


def route_document(data: ReportData, surprises: Sequence[Finding], warning: str) -> Row:
    """Return the HTML report's JSON on the routes: totals, findings, shares and rule counts.

    `warning` is a sentence on the snapshots that were skipped, or blank.
    """
    head = data.head
    return {
        "head": asdict(head),
        "warning": warning,
        # An own open is a BIND_ON_OPEN message without an open_id, which was routed as a separate
        # open.
        "notes": [f"In the whole lake, {note}" for note in own_opens_notes(head.own_opens)],
        "surprises": [*map(surprise_json, surprises)],
        "shares": [*map(asdict, data.shares)],
        "pairs": data.pairs,
        "rules": _rule_funnel_rows(data),
        "publications": [*map(asdict, data.publications)],
    }


def _rule_funnel_rows(data: ReportData) -> list[Row]:
    remaining = data.funnel.candidates
    rows = [{"rule": "all candidates", "eliminated": None, "remaining": remaining}]
    # ORDER has the rules in the order in which they apply. The workload exit is shown without a
    # number.
    for numbers in ORDER[data.head.algorithm]:
        first = BY_NUMBER[numbers[0]]
        # Rules that are applied together share a row, which is labelled with a range such as 8-11.
        span = "-".join(map(str, dict.fromkeys((numbers[0], numbers[-1]))))
        name = first.name if first.number == EXIT else f"{span} {first.step or first.name}"
        eliminated = sum(data.funnel.eliminated.get(number, 0) for number in numbers)
        remaining -= eliminated
        rows.append({"rule": name, "eliminated": eliminated, "remaining": remaining})
    return rows if data.funnel.candidates else []


def conformity_section(data: ReportData) -> str:
    if not data.conformity:
        return ""
    lead = escape(printable(verdict_summary(data.conformity)))
    return (
        f'<details id="conformity"><summary><strong>Predicted and observed routes</strong>: {lead}'
        f"</summary>{conform.conformity_html(data.conformity)}</details>"
    )
