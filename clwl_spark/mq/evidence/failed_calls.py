"""Read the MQ calls that failed from stack traces and the output of client programs.

A reason code counts only in a form that a client library or an MQ program prints. Only names and
codes are kept, because an application's log can contain passwords and message data.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Final, NamedTuple

from clwl_spark.mq.evidence.catalog import client_cause_in, reason_by_name
from clwl_spark.mq.evidence.passages import Damage, Passage, Source
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.matches import first_group, search_each
from clwl_spark.mq.vocabulary import NAME_CHARACTER
from clwl_spark.rows import without_empty

_SIGNS: Final = (
    "MQCC_FAILED", "MQJE001", "CC=2;", "2, Reason", "ended with reason code", "MQException",
)  # fmt: skip
_SOURCE_CODE: Final = (".java", ".kt", ".py", ".js", ".ts", ".go", ".c", ".cs")
_CODE: Final = r"(?P<code>2[0-9]{3}|6[01][0-9]{2})(?![0-9])"
_SAMPLE_END: Final = r"(?=\s*$| \(| unable| Sample)"
_FORMS: Final = tuple(
    re.compile(x)
    for x in (
        rf"JMSCMQ0001.{{0,200}}?MQCC_FAILED.{{0,80}}?{_CODE}",
        rf"MQJE001\D{{1,60}}2\D{{1,40}}{_CODE}",
        rf"CC=2; ?(?:MQ)?RC={_CODE}",
        rf"Comp(?:Code)?[:=]? ?2, Reason(?:Code)?[:=]? ?{_CODE}",  # Python, .NET, Kafka Connect
        rf"MQCC_FAILED \[2\] MQRC = \w+ \[{_CODE}",  # Node and Go
        rf"MQException(?: \(0x\w+\))?: (?:{_CODE}\s*$|(?P<name>MQRC_\w+))",  # .NET
        rf"(?<!['\"`])\bMQ[A-Z1]{{3,6}}(?: \w+)? ended with reason code {_CODE}{_SAMPLE_END}",
    )
)
_NO_FAILURE: Final = frozenset(
    {2002, 2033, 2049, 2068, 2079, 2080, 2104, 2119, 2120, 2190, 2241, 2242, 2544, 2545}
)
"""An empty queue and warnings. The sample programs print them without a completion code."""
_MQSC_REASONS: Final = {"8135": 2035, "8118": 2058, "8146": 2059, "8156": 2161}

_RELEVANT: Final = re.compile(r"MQ|Exception|Caused by|CC=2;|, Reason|amqs|target ")
_FRAME: Final = re.compile(r"(?:^|\s)at [\w$/.<>]+\(|File \"[^\"]*\", line ")
_QUOTATION: Final = re.compile(
    r"^\s*(?://|#|/?\*\s|assert|if\b|return\b|S \"|message <)|\"\)*;\s*$|DESCR\("
    r"|^(?:\S+Z |> )?AMQ(?!81)\d{4}[A-Z]?:(?!.*CC=2;)"
)
"""Source code, message data, definitions and the queue manager's own messages."""
_TIME: Final = re.compile(r"(20\d\d)[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d)")
_WRAPPER: Final = re.compile(r"(?:JMSWMQ|MQJMS|CWSMQ)(\d{4})")
_VERBS: Final = {
    "0018": "connect", "2013": "connect", "2020": "connect", "2005": "connect",
    "2008": "open", "2006": "open", "2007": "put", "2002": "get", "0026": "subscribe",
    "CONN": "connect", "CONNX": "connect", "OPEN": "open", "PUT": "put", "PUT1": "put",
    "GET": "get", "CB": "get", "CTL": "get", "SUB": "subscribe", "CLOSE": "end", "DISC": "end",
}  # fmt: skip
_VERB: Final = re.compile(
    r"\b(?:MQ)?(CONNX?|OPEN|PUT1?|GET|CB|CTL|SUB|CLOSE|DISC)(?:: MQCC|(?: \w+)? ended with)"
)
_METHOD: Final = re.compile(
    r"(?P<connect>, in connect|MQQueueManager\.(?:<init>|[Cc]onnect))"
    r"|(?P<put>, in put|MQ\w+\.[Pp]ut\(|createProducer|createSender|JmsProducerImpl\.send)"
    r"|(?P<get>, in get$|MQ\w+\.[Gg]et\(|create(?:Consumer|Receiver|Browser))"
)
_NAME: Final = rf"{NAME_CHARACTER}{{1,48}}"
_UPPER: Final = r"(?!MQ[A-Z]+:)([A-Z][A-Z0-9._/%]{0,46}[A-Z0-9])(?![\w-])"
_QUOTED: Final = re.compile(
    r"(?<![A-Za-z])['\"\u2018\u201c\u201e\xab] ?([^'\"\u2019\u201c\u201d\xbb]{0,300}?) ?"
    r"['\"\u2019\u201c\u201d\xbb]"
)
_ADDRESS: Final = r"[\w.:-]{1,200}\(\d{1,5}\)"
_LABELLED: Final = {
    "qmgr": re.compile(rf"\b[Qq]ueue ?[Mm]anager:? '?{_UPPER}"),
    "name": re.compile(rf"\b[Qq]ueue:? '?{_UPPER}"),
    "channel": re.compile(
        rf"(?:\b[Cc]hannel '|AMQ9(?:520|547|558|641)[^\[]{{0,200}}\[3=)({_NAME})[',\]]"
    ),
    "host": re.compile(rf"['\"=]({_ADDRESS}(?:, ?{_ADDRESS}){{0,5}})"),
}
_DESTINATION: Final = re.compile(
    rf"(?:queue://(?P<qmgr>[\w.%]{{0,48}})/)?(?P<name>{_NAME})(?:\?.*)?"
)
_TOPIC: Final = re.compile(r"(?:topic://)?([^?\s]{1,200})(?:\?.*)?")
_PROGRAM: Final = re.compile(
    rf"\bamqs(?P<verb>put|get|bcg|gbr)c?(?:\.exe|\.js)? +(?P<name>{_NAME})(?: +(?P<qmgr>{_NAME}))?"
    r"(?: +\d+)*\s*$"
)
_SETTINGS: Final = tuple(
    re.compile(x)
    for x in (
        rf"MQSERVER=['\"]?(?P<channel>[\w.%]{{1,20}})/(?i:TCP)/['\"]?(?P<host>{_ADDRESS})?",
        r"MQSAMP_USER_ID=['\"]?(?P<user>[\w.@-]{1,64})",
        rf"target queue is (?P<name>{_NAME})",
    )
)
_MQSC: Final = re.compile(
    rf"Starting MQSC for queue manager ({_NAME})\.\s+(?:Enter password:[\s*]*)?AMQ(81\d\d)"
)
_RACF: Final = re.compile(
    r"ICH408I USER\((?P<user>[\w@#$]{1,8}) *\).{0,200}?\s(?P<qmgr>[\w@#$]{1,4})\."
    rf"(?P<name>{_NAME})\s+CL\((?P<kind>M[QX](?:QUEUE|CONN|TOPIC|ADMIN)) *\)"
    r".{0,100}?INSUFFICIENT ACCESS.{0,300}?INTENT\((?P<access>[A-Z]{4,7})",
    re.DOTALL,
)
_NEAR: Final = 12
"""Lines that can separate the parts of one error, apart from stack frames."""


class Call(NamedTuple):
    """An MQ call that failed; '' = not stated.

    Attributes:
        verb: connect, open, put, get or subscribe. An open for a put counts as a put.
        name: the queue or, with `is_topic`, the topic string.
        qmgr: the queue manager that the application connects to.
        object_qmgr: the queue manager in the destination's name.
        host: the connection name of the client's `channel`.
        user: the user ID that the client supplies.
        cause: the key in the catalog's `client_causes` of a nested error.
        racf: the resource, class and access that RACF denied.
    """

    reason: int
    verb: str = ""
    name: str = ""
    qmgr: str = ""
    object_qmgr: str = ""
    is_topic: bool = False
    channel: str = ""
    host: str = ""
    user: str = ""
    cause: str = ""
    racf: tuple[str, ...] = ()


class Occurrences(NamedTuple):
    """How often a call failed, and when and where it last did."""

    time: str
    source: Source
    line: int
    total: int = 1


@dataclass(slots=True)
class FailedCalls:
    """The failed calls in any number of files, grouped by distinct call.

    `damage` receives the calls that exceed the limit. `latest` has the last timestamp of each
    source that has a failed call.
    """

    damage: Damage = field(default_factory=Damage)
    groups: dict[Call, Occurrences] = field(default_factory=dict)
    latest: dict[Source, str] = field(default_factory=dict)
    count: int = 0

    def read(self, passage: Passage) -> bool:
        """Count the failed MQ calls in a chunk of application log; return whether it has any."""
        text, source, before = passage.text, passage.source, self.count
        if not source.file.lower().endswith(_SOURCE_CODE):
            traced = _calls_in_traces(text) if any(x in text for x in _SIGNS) else ()
            for index, time, call in chain(traced, _denied_calls(text)):
                if call.reason not in _NO_FAILURE and call.verb != "end":
                    occurrence = Occurrences(
                        passage.time_at(index) or time, source, passage.lines[index]
                    )
                    self._count_call(call._replace(qmgr=call.qmgr or source.qmgr), occurrence)
        if source in self.latest:
            end = text.rstrip()[-limits.LOG_ENTRY_BYTES :].split("\n")
            times = passage.times or [_time_in(x) for x in end]
            self.latest[source] = max(self.latest[source], *times)
        return self.count > before

    def _count_call(self, call: Call, occurrence: Occurrences) -> None:
        self.count += 1
        if earlier := self.groups.get(call):
            occurrence = max(occurrence, earlier)._replace(total=earlier.total + 1)
        elif len(self.groups) >= limits.EVIDENCE_GROUPS:
            problem = f"skipped: there are over {limits.EVIDENCE_GROUPS:,} different failed calls"
            self.damage.add(occurrence.source.file, occurrence.line, problem)
            return
        self.groups[call] = occurrence
        self.latest.setdefault(occurrence.source, "")


@dataclass(slots=True)
class _Trace:
    """One error with its nested causes, without stack frames."""

    index: int = 0
    time: str = ""
    text: str = ""
    reason: int = 0
    method: str = ""
    settings: dict[str, str] = field(default_factory=dict)


def _time_in(line: str) -> str:
    """Return the timestamp near the start of a line in ISO form, or ''."""
    found = _TIME.search(line, 0, 80)
    return "{}-{}-{}T{}".format(*found.groups()) if found else ""


def _method_in(text: str) -> str:
    """Return "connect", "put" or "get" if a text names such a method of an MQ client, or ''."""
    found = _METHOD.search(text)
    return (found.lastgroup or "") if found else ""


def _reason_in(line: str) -> int:
    """Return the first MQ reason code on a log line, that of the outermost exception, or 0."""
    matches = (found for form in _FORMS if (found := form.search(line)))
    if not (first := min(matches, key=re.Match.start, default=None)):
        return 0
    return int(first["code"]) if first["code"] else reason_by_name(first["name"])


def _calls_in_traces(text: str) -> Iterator[tuple[int, str, Call]]:
    """Yield the line index, time and details of each failed MQ call in an application's log."""
    lines, tracer = text.split("\n"), _Tracer()
    entry_end = -1
    for index, full_line in enumerate(lines):
        line = full_line[: limits.LOG_ENTRY_BYTES]
        if " Process(" in line or line.startswith("-----"):  # An entry of MQ's own error log.
            entry_end = index + 4 * _NEAR if " Process(" in line else -1
        if index <= entry_end or tracer.take_frame(index, line) or not _RELEVANT.search(line):
            continue
        _note_settings(tracer.settings, line)
        if _QUOTATION.search(line):
            continue
        if "JMSCMQ0001" in line and "MQRC_" not in line:  # The line was wrapped.
            line = " ".join([line.rstrip(), *(x[:200] for x in lines[index + 1 : index + 2])])
        if (ended := tracer.take(index, line, lines[index - 1])) and ended.reason:
            yield ended.index, ended.time, _parse_call(ended)
    if tracer.trace.reason:
        yield tracer.trace.index, tracer.trace.time, _parse_call(tracer.trace)


@dataclass(slots=True)
class _Tracer:
    """Collects the lines of one error at a time."""

    trace: _Trace = field(default_factory=_Trace)
    settings: dict[str, str] = field(default_factory=dict)
    last: int = -1
    next_method: str = ""

    def take_frame(self, index: int, line: str) -> bool:
        """Return whether a log line is a stack frame; note if it shows a connect, put or get."""
        if "Exception:" in line or not _FRAME.search(line):
            return False
        method = _method_in(line.rstrip())
        if "File " in line:  # Python lists its frames before the error, innermost last.
            self.next_method = method
        else:
            self.trace.method, self.last = self.trace.method or method, index
        return True

    def take(self, index: int, line: str, above: str) -> _Trace | None:
        """Add a log line to the current stack trace; if it starts a new one, return the old."""
        reason, is_wrapper, time = _reason_in(line), _WRAPPER.search(line), _time_in(line)
        if not time and index - 1 > self.last:  # A logger prints it above the exception.
            time = _time_in(above)
        trace, ended = self.trace, None
        is_nested = "Caused by" in line or (
            reason
            and not (is_wrapper or time)
            and (not trace.reason or "JmqiException" in line)
            and _WRAPPER.search(trace.text)
        )
        if not (is_nested and trace.text and index - self.last <= _NEAR):
            if not (reason or is_wrapper or "Exception" in line):
                return None
            is_sample = "ended with reason" in line or "MQ call failed in" in line
            settings = {**self.settings} if is_sample else {}
            ended, trace = trace, _Trace(index, time, "", 0, self.next_method, settings)
            self.trace, self.next_method = trace, ""
        if len(trace.text) < 4 * limits.LOG_ENTRY_BYTES:
            trace.text += f"{line}\n"
        trace.reason, self.last = trace.reason or reason, index
        return ended


def _note_settings(settings: dict[str, str], line: str) -> None:
    """Update `settings` from a terminal line that runs an MQ sample or sets, say, MQSERVER."""
    if program := _PROGRAM.search(line):
        verb = "put" if program["verb"] == "put" else "get"
        settings |= program.groupdict("") | {"verb": verb}
    elif "Sample AMQS" in line and line.rstrip().endswith(" end"):
        settings |= dict.fromkeys(("verb", "name", "qmgr"), "")
    for pattern in _SETTINGS:
        if found := pattern.search(line):
            settings |= found.groupdict("") | ({"verb": "put"} if "target" in found[0] else {})


def _parse_call(trace: _Trace) -> Call:
    text = trace.text
    values = search_each(_LABELLED, text)
    values |= without_empty(trace.settings)
    verb = _VERBS.get(first_group(_VERB.search(text)), "")
    is_topic = False
    if wrapper := next((x for x in _WRAPPER.finditer(text) if _VERBS.get(x[1])), None):
        verb = _VERBS[wrapper[1]]
        # The values are quoted in every language, but the words around them differ.
        message = re.split(r"\n|nested exception|Caused by", text[wrapper.end() :], maxsplit=1)[0]
        quoted = _QUOTED.findall(message[:500].replace('\\"', '"'))
        first = next((x for x in quoted if x not in ("Client", "Bindings") and "(" not in x), "")
        is_topic = wrapper[1] in ("2006", "0026") or first.startswith(("topic://", "/"))
        if verb == "connect":
            values |= {"qmgr": first} if re.fullmatch(_NAME, first) else {}
        elif found := (_TOPIC if is_topic else _DESTINATION).fullmatch(first):
            values["name"] = found[1 if is_topic else "name"]
            values["object_qmgr"] = found.groupdict("").get("qmgr", "")
    if verb in ("", "open"):
        method = values.get("verb") or trace.method or _method_in(text)
        verb = method or verb or ("connect" if "AMQ9204" in text else "")
    get = values.get
    return Call(
        trace.reason,
        verb,
        "" if verb == "connect" else get("name", ""),
        get("qmgr", ""),
        get("object_qmgr", ""),
        is_topic,
        get("channel", ""),
        get("host", ""),
        get("user", ""),
        client_cause_in(text, trace.reason),
    )


def _denied_calls(text: str) -> Iterator[tuple[int, str, Call]]:
    """Find runmqsc's failed connections and RACF denials in a log; yield (line index, '', call)."""
    for pattern in (_MQSC, _RACF):
        index = done = 0
        for found in pattern.finditer(text):
            index, done = index + text.count("\n", done, found.start()), found.start()
            if pattern is _RACF:
                qmgr, name, kind = found["qmgr"], found["name"], found["kind"]
                verb = "connect" if kind == "MQCONN" else "open"
                racf = (f"{qmgr}.{name}", kind, found["access"])
                queue = name if kind.endswith("QUEUE") else ""
                yield index, "", Call(2035, verb, queue, qmgr, user=found["user"], racf=racf)
            elif reason := _MQSC_REASONS.get(found[2]):
                yield index, "", Call(reason, "connect", qmgr=found[1])
