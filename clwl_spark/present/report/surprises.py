"""What a reader may not expect, each in a sentence with its figures, most messages first."""

from collections.abc import Iterator
from dataclasses import replace
from enum import StrEnum
from shlex import quote
from typing import Any, Final, TypeVar

from clwl_spark.checks.findings import Finding, Impact, rank
from clwl_spark.mq.algorithm.ladder import PUT_ENABLED, RESUMED
from clwl_spark.mq.vocabulary import ObjectType, RejectError
from clwl_spark.present.report.data import ReportData
from clwl_spark.present.report.findings import ChannelStory, Deviation, FailedPuts, TrafficShift
from clwl_spark.present.report.words import count, counted, named, percent, reason, request, way


class SurpriseKind(StrEnum):
    """What sort of surprise it is."""

    FAILS = "FAILS"
    REJECTED = "REJECTED"
    DEVIATES = "DEVIATES"
    HELD = "HELD"
    AVOIDED = "AVOIDED"
    MOVED = "MOVED"
    IDLE = "IDLE"
    LATE = "LATE"


_Found = TypeVar("_Found", ChannelStory, FailedPuts)


def _surprise(kind: SurpriseKind, about: str, messages: int, text: str, ask: str = "") -> Finding:
    """Build a finding about routed messages. The verdict comes from the dispositions, not these."""
    return Finding(kind, "", about, text, "", Impact.RISK, confirm=ask, recorded=messages)


def surprise_json(finding: Finding) -> dict[str, Any]:
    """Return an element of `surprises` in the document of `clwl report --json`."""
    values = (finding.kind, finding.object, finding.messages, finding.summary, finding.confirm)
    return dict(zip(("kind", "about", "messages", "sentence", "ask"), values, strict=True))


def surprises(data: ReportData) -> list[Finding]:
    """Return the findings at the first hop, those with the most messages first."""
    ranked = sorted(_all(data), key=lambda x: (rank(x), x.summary))
    place = data.head.place
    return [
        replace(x, confirm=f"{x.confirm} {place}") if x.confirm and place else x for x in ranked
    ]


def _all(data: ReportData) -> Iterator[Finding]:
    newest = data.head.newest
    yield from (_failing(_looked_up(x, newest)) for x in data.failures.rows)
    yield from (_rejected(error, n) for error, n in data.failures.rejected.items())
    yield from (_late(qmgr, n) for qmgr, n in data.failures.out_of_order.items())
    yield from map(_deviating, data.deviations)
    yield from map(_moved, data.moves)
    yield from (_waiting(_looked_up(x, newest)) for x in data.held)
    yield from (_kept_from(_looked_up(x, newest)) for x in data.avoided)
    yield from (_idle(_looked_up(x, newest)) for x in data.idle)


def _looked_up(finding: _Found, newest: str) -> _Found:
    """Without the snapshot where a command looks at it anyhow."""
    return replace(finding, snapshot_id="") if finding.snapshot_id == newest else finding


def _failing(failure: FailedPuts) -> Finding:
    name = request(failure.object_name, failure.object_qmgr)
    which = (
        f"All {counted(failure.messages, 'message')}"
        if failure.messages == failure.asked > 1
        else "The only message"
        if failure.asked == 1
        else f"{count(failure.messages)} of {counted(failure.asked, 'message')}"
    )
    return _surprise(
        SurpriseKind.FAILS,
        name,
        failure.messages,
        f"{which} put on {named(failure.qmgr)} to {name} failed with {reason(failure.reason)}.",
        _explain(failure, failure.object_qmgr, failure.snapshot_id),
    )


_REJECTED: Final = {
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
    RejectError.NO_SNAPSHOT: "no valid snapshot was in effect at put_time",
    RejectError.DUPLICATE: "qmgr, put_seq and message_id match an already routed message",
}


def why_rejected(error: str) -> str:
    """An error of rejected_messages in words; blank = it is not one of this package's."""
    return _REJECTED[RejectError(error)] if error in list(RejectError) else ""


def _rejected(error: str, messages: int) -> Finding:
    why = why_rejected(error)
    verb = "was" if messages == 1 else "were"
    sentence = f"{counted(messages, 'message')} {verb} rejected with {named(error)}"
    return _surprise(
        SurpriseKind.REJECTED,
        named(error),
        messages,
        f"{sentence}: {why}." if why else f"{sentence}.",
    )


def _late(qmgr: str, messages: int) -> Finding:
    return _surprise(
        SurpriseKind.LATE,
        named(qmgr),
        messages,
        f"{counted(messages, 'outcome')} on {named(qmgr)} arrived out of order. A higher put_seq "
        "had already been routed, so the predicted destination may differ from the real one.",
    )


def _deviating(deviation: Deviation) -> Finding:
    name = named(deviation.object_name)
    return _surprise(
        SurpriseKind.DEVIATES,
        name,
        deviation.misplaced,
        f"{way(deviation.dest_qmgr, deviation.channel)} received {percent(deviation.share)} of the "
        f"puts from {named(deviation.qmgr)} to {name}; {percent(deviation.expected)} was expected. "
        f"The difference is {count(deviation.misplaced)} of "
        f"{counted(deviation.messages, 'message')}.",
        _explain(deviation),
    )


def _moved(move: TrafficShift) -> Finding:
    name = named(move.object_name)
    return _surprise(
        SurpriseKind.MOVED,
        name,
        move.moved,
        f"Under snapshot {named(move.snapshot_id)}, {count(move.moved)} of "
        f"{counted(move.messages, 'message')} that {named(move.qmgr)} put to {name} changed "
        f"route. The share of {way(move.dest_qmgr, move.channel)} went from "
        f"{percent(move.before)} to {percent(move.after)}.",
        _explain(move, snapshot_id=move.snapshot_id),
    )


def _waiting(story: ChannelStory) -> Finding:
    channel = named(story.channel)
    return _surprise(
        SurpriseKind.HELD,
        channel,
        story.messages,
        f"{counted(story.messages, 'message')} put on {named(story.qmgr)} had to wait for "
        f"{channel} to {named(story.dest_qmgr)}, which was down. Most were put to "
        f"{_request_text(story)}.",
        _explain(story, story.object_qmgr, story.snapshot_id),
    )


def _kept_from(story: ChannelStory) -> Finding:
    channel, dest = named(story.channel), named(story.dest_qmgr)
    because = {
        PUT_ENABLED: f"the instance on {dest} is put-disabled (rule 5)",
        RESUMED: f"{dest} is suspended (rule 7)",
    }.get(
        story.rule or 0,
        f"it is {named(story.status)} and another channel has a better status (rule {story.rule})",
    )
    return _surprise(
        SurpriseKind.AVOIDED,
        channel,
        story.messages,
        f"{counted(story.messages, 'message')} put on {named(story.qmgr)} could not use "
        f"{channel} to {dest} because {because}. Most were put to {_request_text(story)}.",
        _explain(story, story.object_qmgr, story.snapshot_id),
    )


def _idle(story: ChannelStory) -> Finding:
    return _surprise(
        SurpriseKind.IDLE,
        named(story.channel),
        story.messages,
        f"{named(story.channel)} to {named(story.dest_qmgr)} carried nothing from "
        f"{named(story.qmgr)}, although it was a valid route for "
        f"{counted(story.messages, 'message')}. Most were put to {_request_text(story)}.",
        _explain(story, story.object_qmgr, story.snapshot_id),
    )


def _request_text(story: ChannelStory) -> str:
    return request(story.object_name, story.object_qmgr)


def _explain(
    finding: Deviation | TrafficShift | ChannelStory | FailedPuts,
    object_qmgr: str = "",
    snapshot_id: str = "",
) -> str:
    """The command that explains such a put; blank where a name cannot be copied as it is shown."""
    names = (finding.qmgr, finding.object_name, object_qmgr, snapshot_id)
    if any(name and named(name, len(name)) != name for name in names):
        return ""
    words = ["clwl explain --from", quote(finding.qmgr), "--object", quote(finding.object_name)]
    if object_qmgr.strip():
        words += ["--object-qmgr", quote(object_qmgr)]
    if finding.object_type == ObjectType.TOPIC:
        words += ["--object-type TOPIC"]
    if snapshot_id:
        words += ["--snapshot", quote(snapshot_id)]
    return " ".join(words)
