"""Parse MQ error logs into entries: text, JSON, container output and z/OS job logs.

Entries are found by their message ID rather than by layout, because pasted entries often lose
their header or their line breaks.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date, timedelta
from functools import lru_cache
from typing import Any, Final, NamedTuple, cast

from clwl_spark.mq.evidence.catalog import (
    COMMAND_REPLIES,
    UNKNOWN,
    Meaning,
    message_meaning,
    reason_by_name,
)
from clwl_spark.mq.evidence.passages import Damage, Passage, Source
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.matches import first_group, search_each
from clwl_spark.mq.text.parsers import DECODER
from clwl_spark.rows import without_empty

_INSERT: Final = re.compile(
    r"Insert([1-3])\((.{0,500}?)\)(?=[\s,>]*+(?:[A-Z][A-Za-z]+\d?\(|\]|$))", re.DOTALL
)
# An apostrophe inside a word, as in French or in X'6F', is not a quote.
_QUOTED: Final = re.compile(
    r"(?<![A-Za-z])['\"\u2018\u201c\u201e\xab]([^'\"\u2019\u201c\u201d\xbb]{0,300})['\"\u2019\u201c\u201d\xbb]"
)
_NAME: Final = r"[A-Za-z\d._/%]{0,47}[A-Za-z\d_/%]"
_IS_NAME: Final = re.compile(r"[A-Za-z\d._/%]{1,48}")
_NUMBER: Final = re.compile(r"(?<![A-Za-z\d.(/])[0-9]{1,10}(?![A-Za-z\d]|\.\d)")
_CIPHER: Final = re.compile(r"\b(?:TLS|SSL|ECDHE|RC[24]|DES|TRIPLE|NULL|FIPS|AES|ANY)_[A-Z\d_]+")
_HEX_VALUE: Final = re.compile(r"\bX\(?'[0-9A-Fa-f]{1,8}'")
_HEX_ERRNO: Final = re.compile(r"(?:X\(?'|\bRC=)([0-9A-F]{1,8})\b")
_UPPER: Final = rf"(?!\d+(?:\s|$))(?=[a-z]*(?:[A-Z\d_]|\.\w))({_NAME})"
_LABELLED: Final = {
    "channel": re.compile(
        rf"\b(?:[Cc]hannel|CHANNEL(?! (?:INITIATOR|PROGRAM|STATUS|EXIT) )) '?{_UPPER}"
    ),
    "queue": re.compile(rf"\b(?:[Qq]ueue|QUEUE|MESSAGE TO|open|to|from) (?:QUEUE\()?{_UPPER}"),
    "name": re.compile(rf"\b(?:queue|channel|cluster) {_UPPER}"),
    "host": re.compile(
        r"\b(?:connection|host) ((?=[\w-]*(?:\d|\.\w| \())[\w.:-]*\w(?: ?\([\w.:]+\))*)"
    ),
    "reason": re.compile(
        r"\b(?:MQRC|reason(?: ?code)?|RC(?==2\d{3}\b))(?: was| is)?"
        r"[ =:('\"]{1,3}([1-9][0-9]{2,3})\b",
        re.IGNORECASE,
    ),
    "sent": re.compile(r"\bsent=([0-9]{1,10})"),
    "expected": re.compile(r"\bexpected=([0-9]{1,10})"),
}
"""Values that z/OS and some old messages do not quote."""
_REASON_NAME: Final = re.compile(r"\bMQRC_\w+", re.IGNORECASE)
_PERMISSION: Final = (
    "altusr|browse|chg|clr|connect|crt|ctrlx?|dlt|dsp|get|inq|passall|passid|pub|put|resume|"
    "setall|setid|set|sub|system"
)
_PERMISSIONS: Final = re.compile(
    rf"(?:^|[:\uff1a] ?)((?:{_PERMISSION})(?:/ ?(?:{_PERMISSION}))*)(?![a-z])"
)
_TYPED: Final = re.compile(
    rf"({_NAME})'? ?\[(queue|qmgr|topic|channel|clntconn|listener|namelist|process|authinfo|"
    r"service|comminfo|rqmname)\]"
)
_ACTIVE_VALUES: Final = {
    "name": re.compile(r"CLNTUSER\(([^()\s]{1,64})\)"),
    "partner": re.compile(rf"QMNAME\(({_NAME})\)"),
}


def extract_entry_values(message_id: str, qmgr: str, inserts: str, text: str) -> dict[str, str]:
    """Extract named values, such as `channel` and `host`, from an MQ error log entry.

    They come from inserts at known positions, else from the quoted parts of the text, else from
    the other inserts. Only the last resort, a label such as "channel", depends on the language.
    """
    meaning = message_meaning(message_id)
    if meaning is None:
        return {}
    numbers, _, comments = inserts[: limits.LOG_ENTRY_BYTES].partition("Comment")
    comment = dict(_INSERT.findall(comments))
    values = without_empty({"queue": meaning.object})
    _fill_missing(values, meaning.inserts, [comment.get(x, "") for x in "123"])
    if meaning.numbers:
        arith = dict(_INSERT.findall(numbers))
        written = (arith.get(n, "").removesuffix(".0") for n in "12")
        _fill_missing(values, meaning.numbers, [x if _NUMBER.fullmatch(x) else "" for x in written])
    if not (comment and meaning.inserts):
        others = other_than(comment.values(), qmgr)
        _fill_from_text(values, meaning, text, others, is_zos=message_id.startswith("CSQ"))
    if meaning.role == "authority":
        text = " ".join(text[: limits.LOG_ENTRY_BYTES].replace("\n>", "\n").split())
        if meaning.kind == "not-authorized":
            values |= _denied_access(message_id, qmgr, comment, text)
        elif meaning.kind == "chlauth":
            values |= search_each(_ACTIVE_VALUES, f"{comments} {text}")
        elif message_id.startswith("AMQ5540"):  # It quotes the application, not the user.
            values.pop("name", None)
    return values


def _denied_access(
    message_id: str, qmgr: str, inserts: dict[str, str], text: str
) -> dict[str, str]:
    found = _PERMISSIONS.search(inserts.get("3", "")) or _PERMISSIONS.search(text)
    permissions = found[1].replace(" ", "") if found else "dsp" * message_id.startswith("AMQ8245")
    if typed := _TYPED.search(f"{inserts.get('2', '')} {text}"):
        name, kind = typed.groups()
    else:
        name = (inserts.get("2") or "".join(_QUOTED.findall(text)[1:2])).strip()
        requested = set(permissions.split("/"))
        kinds = {
            "qmgr": name == qmgr or requested & {"connect", "altusr", "system"},
            "topic": requested & {"pub", "sub", "resume"},
            "queue": requested & {"put", "get", "browse"},
        }
        kind = next(iter(without_empty(kinds)), "")
    queue = name if _IS_NAME.fullmatch(name) else ""
    return without_empty({"queue": queue, "type": kind, "permissions": permissions})


def _fill_from_text(
    values: dict[str, str], meaning: Meaning, text: str, inserts: list[str], *, is_zos: bool
) -> None:
    text = " ".join(text[: limits.LOG_ENTRY_BYTES].replace("\n>", "\n").split())
    if not is_zos:
        _fill_missing(
            values, meaning.quoted, dict.fromkeys(_QUOTED.findall(_HEX_VALUE.sub("", text)))
        )
    _fill_missing(values, meaning.quoted, inserts)
    if "errno" in meaning.numbers:
        _fill_missing(values, ["errno"], [str(int(x, 16)) for x in _HEX_ERRNO.findall(text)])
    elif meaning.numbers and not is_zos:
        _fill_missing(values, meaning.numbers, _NUMBER.findall(_QUOTED.sub("", text)))
    reason = ["reason"] if is_zos or meaning is UNKNOWN else []
    for name in ("channel", *meaning.quoted, *meaning.numbers, *reason):
        if name not in values and name in _LABELLED and (found := _LABELLED[name].search(text)):
            values[name] = found[1][:300]
    if reason and (named := _REASON_NAME.search(text)):
        _fill_missing(values, reason, [str(reason_by_name(named[0].upper()) or "")])
    if "{ciphers}" in meaning.summary:
        ciphers = dict.fromkeys(_CIPHER.findall(" ".join([*inserts, text])))
        values["ciphers"] = " and ".join([*ciphers][:2])


def _fill_missing(values: dict[str, str], names: Iterable[str], found: Iterable[str]) -> None:
    """Add values found in an error log entry to the dict `values`, under names that it lacks.

    MQ's ???? placeholders, and invalid channel or queue names, are skipped.
    """
    for name, raw in zip(names, found, strict=False):
        if name == "_" or name in values or not (value := raw.strip("? \xa0")):
            continue
        if name not in ("channel", "queue") or _IS_NAME.fullmatch(value):
            values[name] = value


FIRST_DATED: Final = "1000"
"""Times without a date or a year get one before this, so that they can still be subtracted."""

# An ID after `RC=2538;` or before `CC=2;` is part of a client's exception. Without its colon, an ID
# must be followed by what looks like its message.
_AMQ_ID: Final = (
    r"AMQ(?<!\d;AMQ)(?!9204[^\n]{0,300}CC=2;)\d{4}[A-Z]?"
    r"(?=\s?[:\uff1a]| +(?:- )?[A-Z][a-z][^\n]{0,120}['\u2018])"
)
_AMQ: Final = re.compile(rf"({_AMQ_ID})\s?[:\uff1a]?")
_ANY_ID: Final = re.compile(rf"({_AMQ_ID}|CSQ[A-Z\d]\d{{3}}[A-Z]\b)\s?[:\uff1a]?")
_JSON_KEY: Final = re.compile(r'"(?:ibm_messageId|message_?[iI]d)"\s*:\s*"(AMQ\d{4}[A-Z]?)"')
_ZOS_REPLIES: Final = "|".join(x[3:] for x in COMMAND_REPLIES if x.startswith("CSQ"))
_LOWER_CASE_IDS: Final = (
    re.compile(r"amq\d{4}[a-zA-Z]?(?=: )"),
    re.compile(r"csq[a-z\d]\d{3}[adeiADEI](?= )"),
)
_SIGNS: Final = (
    re.compile(_AMQ_ID.replace(r"\d{4}", r"(?:[5679]\d{3}|8077|8245)")),
    re.compile(r"Process\(\d[\d.]*\)\s+User\("),
    re.compile(r"CSQX\d{3}[A-Z]\s"),
    re.compile(r"AMQ(?<!\d;AMQ)[0-4]\d{3}[EST]:"),
    re.compile(rf"CSQ(?!{_ZOS_REPLIES})[A-Z\d]\d{{3}}E\s"),
    re.compile(r"STC\d{5} +\+?CSQ[^M9N]\d{3}[A-Z]\s"),
    re.compile(r"Z AMQ\d{4}[A-Z]:"),
    _JSON_KEY,
)
_WITHOUT_SEVERITY: Final = re.compile(r"AMQ[567]\d{3}")
_CUT_JSON: Final = re.compile(r'\{"(?:ibm_|host")[^{}\n]*+(?![{}])')
_SURROGATE: Final = re.compile(r"\\u[dD]")
_HEADER: Final = " Process("
_RULE: Final = "-----"
_QMGR: Final = re.compile(r"QMgr\(([^)\s]{1,48})\)")
_HOST: Final = re.compile(r" Host\(([^)\s]{1,64})\)")
_UTC: Final = re.compile(r"Time\((\d{4}-[^)]{15,25})\)")
_ISO: Final = re.compile(r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d[.\d]{0,10}Z?)")
_LOCAL_TIME: Final = re.compile(
    r"(\d{1,4}[/.-]\d\d?[/.-]\d{1,4}) +(\d\d?)[:.](\d\d)[:.](\d\d)(?: ([AP])M)? -"
)
_TIME_OF_DAY: Final = re.compile(r"(?<![\d.:])([0-2]\d)([.:])([0-5]\d)\2([0-5]\d)(?:[.,]\d+)?\s")
_STARTED: Final = re.compile(r"Using queue manager name: ([\w.%/]{1,48})")
_ZOS_PREFIX: Final = re.compile(r"\s*[^\w\s]?([A-Z\d]{1,8})[^\w\s]?\s+CSQ\w{3,5}\b", re.IGNORECASE)
_CONTINUATION: Final = re.compile(r"(?: \d{3} *)?\n(?:[ DE] *\d{3} )?")
"""The number with which z/OS connects the lines of a message."""
_OTHER_ZOS_MESSAGE: Final = re.compile(
    r"\n(?:[^\n]{0,70}?[ +][A-Z$]{3,5}\d{3,5}[AEIW] |\s*\n|[$#] )"
)
_MESSAGE: Final = re.compile(r"\s*+(?:[^\n]*[^.\s\u3002] *\n){0,3}?[^\n]*?(?:\.(?=\s|$)|\u3002)")
"""The first sentence, which MQ may have wrapped."""
_ZOS_MESSAGE: Final = re.compile(r"\s*+[^\n]*(?:\n +[A-Za-z][^\n]*){0,3}")
"""A line and its indented continuations. It ends without a period."""
_EXPLANATION: Final = re.compile(
    r"(?>(?:[ >]*\n)*)(?:[ >]*+(?:[^\W\da-z_]{4,} ?:.*|[^\W\d_][^\n<>={}$]*+)(?:\n[ >]*)?\n?){0,12}"
)
"""MQ's labels and prose. A prompt, a timestamp, a setting or a message body ends it."""
_LABEL: Final = re.compile(r"\s[^\W\da-z_]{4,} ?:")
_JSON_INSERTS: Final = tuple(
    (f"{kind.title()}Insert{n}", f"ibm_{kind}Insert{n}", f"{kind}_insert_{n}")
    for kind, n in (("arith", 1), ("arith", 2), ("comment", 1), ("comment", 2), ("comment", 3))
)

_CONTAINER_LINE: Final = re.compile(r"^\d{4}-[\d:T.-]{18}Z AMQ\d{4}[A-Z]: ", re.MULTILINE)
_JSON_LINE: Final = '{"ibm_messageId":"'
_JSON_TIME: Final = '"ibm_datetime":"'
_JSON_THREAD: Final = re.compile(r'_processId":"(\d+)","ibm_threadId":"(\d+)"')
_PROCESS_ID: Final = re.compile(r'Insert2(?<=tInsert2)(?:\(\d+\)|":"\d+")')
"""CommentInsert2 is often a process ID. The lookbehind makes the search start at a rare letter."""
_MAX_CACHED: Final = 20_000
_SAMPLE: Final = 1 << 14


class Log(NamedTuple):
    """Entries that are known to come from one writer and one clock, and so form one history.

    Attributes:
        qmgr: '' = unknown.
        place: the container and host.
        file: set if the entries lack a queue manager or a date, so no other file continues them.
        is_timed: the entries have a time.
    """

    qmgr: str
    place: str
    file: str
    is_timed: bool


@dataclass(slots=True, eq=False)
class Content:
    """What an entry says. Equal entries share one instance, because retries repeat endlessly.

    Attributes:
        message_id: with its severity letter, if it has one.
        message: MQ's first sentence, only for an ID that the catalog lacks.
        waits: it is an error that names no channel, which a later entry may do.
        is_abend: it reports the abnormal end of a channel.
    """

    log: Log
    message_id: str
    values: Mapping[str, str]
    message: str = ""
    waits: bool = field(init=False)
    is_abend: bool = field(init=False)

    def __post_init__(self) -> None:
        meaning = message_meaning(self.message_id)
        role = meaning.role if meaning else "start"
        self.is_abend = role == "abend"
        self.waits = "channel" not in self.values and role not in ("start", "end", "abend", "risk")


Entry = tuple[int, str, str, Content]
"""Line, time, thread and content; '' = not stated. A named tuple is too slow for millions."""


def is_log(text: str) -> bool:
    """Return whether a text contains MQ error log entries. The replies of runmqsc do not count."""
    text = _with_upper_case_ids(text)
    has_sign = "AMQ" in text or "CSQ" in text or _HEADER in text
    return has_sign and any(x.search(y) for y in (text[:_SAMPLE], text) for x in _SIGNS)


def _with_upper_case_ids(text: str) -> str:
    """Restore the message IDs in a log that was converted to lower case."""
    for pattern in _LOWER_CASE_IDS:
        text = pattern.sub(lambda x: x[0].upper(), text)
    return text


def last_entry_start(text: str) -> int:
    """Return the offset at which to cut a chunk of error log without dividing its last entry."""
    least = max(len(text) - limits.LOG_ENTRY_BYTES, 0)
    starts = (text.rfind(x, least) for x in (_HEADER, "\n{", " AMQ", "\nAMQ", "CSQ"))
    last = next((x for x in starts if x >= 0), len(text))
    return text.rfind("\n", least, last + 1) + 1 or max(last - 30, 0)


class LogSplitter:
    """Reads the entries of one source."""

    def __init__(self, source: Source, damage: Damage) -> None:
        self._source, self._damage = source, damage
        self._passage = Passage(source, "", ())
        self._index = 0  # The current line of the passage.
        self._day_first: bool | None = None
        self._day, self._time_of_day = date.min, ""
        self._container_qmgr = ""
        self._by_text: dict[object, Content] = {}
        self._by_values: dict[object, Content] = {}
        self._by_line: dict[str, Content] = {}

    def entries(self, passage: Passage) -> Iterator[Entry]:
        """Yield line, time, thread and content of each entry in an error log's next chunk."""
        self._passage, self._index, text = passage, 0, _with_upper_case_ids(passage.text)
        for cache in (self._by_text, self._by_values, self._by_line):
            if len(cache) > _MAX_CACHED:
                cache.clear()
        sample = text[:_SAMPLE]
        if len(names := set(_STARTED.findall(sample))) == 1:
            self._container_qmgr = names.pop()
        if f"\n{_JSON_LINE}" in sample:
            return self._parse_json_lines(text)
        if _CONTAINER_LINE.search(sample):
            return self._parse_container_lines(text)
        return self._parse_mixed(text)

    # The next two methods only save time: they parse a line once, and then recognize its repeats.

    def _parse_container_lines(self, text: str) -> Iterator[Entry]:
        lines, start = text.split("\n"), 0
        numbers, cached = self._passage.lines, self._by_line.get
        for index, line in enumerate(lines):
            content = cached(line[24:]) or cached(key := _PROCESS_ID.sub("", line[24:]))
            # A message without inserts can continue on the next line.
            if content is None and not (
                _CONTAINER_LINE.match(line)
                and (line.endswith(")]") or _ISO.match("".join(lines[index + 1 : index + 2])))
            ):
                continue
            if start < index:
                yield from self._parse_line_range(lines, start, index)
            start = index + 1
            if content:
                yield numbers[index], line[:24], "", content
            else:
                yield from self._parse_and_cache_line(line, index, key)
        yield from self._parse_line_range(lines, start, len(lines))

    def _parse_json_lines(self, text: str) -> Iterator[Entry]:
        lines, start = text.split("\n"), 0
        numbers, cached = self._passage.lines, self._by_line.get
        for index, line in enumerate(lines):
            # MQ writes the ID and the inserts, the time, its name and host, and then the thread.
            head, _, tail = line.partition(_JSON_TIME)
            end = tail.find('"ibm_', 45)
            # The last two parts detect a line that is cut, or that has a second entry.
            key = f"{head}{tail[23:end]}{line[-2:]}{len(line) >> 8}"
            content = cached(key) or cached(key := _PROCESS_ID.sub("", key))
            if content is None and not (
                head.startswith(_JSON_LINE) and tail[23:25] == 'Z"' and line.endswith('"}')
            ):
                continue
            if start < index:
                yield from self._parse_line_range(lines, start, index)
            start = index + 1
            if content is None:
                is_usual = not re.search(r'Insert\d"|_serverName"|"host"|_messageId"', tail[end:])
                yield from self._parse_and_cache_line(line, index, key if is_usual else "")
            elif (content.waits or content.is_abend) and (thread := _JSON_THREAD.search(tail, end)):
                yield numbers[index], tail[:24], f"{thread[1]}.{thread[2]}", content
            else:
                yield numbers[index], tail[:24], "-", content
        yield from self._parse_line_range(lines, start, len(lines))

    def _parse_line_range(self, lines: list[str], start: int, stop: int) -> Iterator[Entry]:
        self._index = start
        return self._parse_mixed("\n".join(lines[start:stop]))

    def _parse_and_cache_line(self, line: str, index: int, key: str) -> list[Entry]:
        """Return the MQ error log entries on one line, caching a single entry under `key`."""
        self._index = index
        entries = [*self._parse_mixed(line)]
        if key and len(entries) == 1:
            self._by_line[key] = entries[0][3]
        return entries

    def _parse_mixed(self, text: str) -> Iterator[Entry]:
        done = 0
        while '"' in text and (key := _JSON_KEY.search(text, done)):
            start = text.rfind("{", done, key.start())
            start = key.start() if start < 0 else start
            yield from self._parse_text_entries(text[done:start])
            try:
                # The slice matters: a JSON error counts the lines of the whole text.
                fields, length = DECODER.raw_decode(text[start : start + limits.LOG_ENTRY_BYTES])
            except json.JSONDecodeError:
                fields, length = None, 0
            if isinstance(fields, dict) and start + length > key.end():
                done = start + length
                if _SURROGATE.search(text, start, done):  # A lone one could not be printed.
                    fields = {
                        x: str(y or "").encode(errors="replace").decode() for x, y in fields.items()
                    }
                yield self._parse_json_entry(key[1], fields)
            else:
                self._report_damage("the JSON entry is truncated or damaged")
                done = text.find("\n", key.end()) + 1 or len(text)
            self._index += text.count("\n", start, done)
        yield from self._parse_text_entries(text[done:])

    def _parse_json_entry(self, message_id: str, fields: Mapping[str, Any]) -> Entry:
        get = fields.get
        inserts = [
            f"{name}({x})" for name, new, old in _JSON_INSERTS if (x := get(new) or get(old))
        ]
        return self._build_entry(
            message_id,
            str(get("message", "")).removeprefix(f"{message_id}:"),
            " ".join(inserts),
            time=str(get("ibm_datetime") or get("time") or "")[:40],
            qmgr=str(get("ibm_serverName") or get("qmgr") or "")[:48],
            host=str(get("host") or "")[:64],
            thread=f"{get('ibm_processId')}.{get('ibm_threadId')}"[:40],
        )

    def _parse_text_entries(self, text: str) -> Iterator[Entry]:
        lines, done = 0, 0
        for cut in _CUT_JSON.finditer(text) if "{" in text else ():
            lines, done = lines + text.count("\n", done, cut.start()), cut.start()
            self._report_damage("the JSON entry is truncated or damaged", lines)
        # A pattern that starts with a literal is searched many times faster.
        parts = (_ANY_ID if "CSQ" in text else _AMQ).split(text)
        before = parts[0]
        for message_id, after in zip(parts[1::2], parts[2::2], strict=True):
            header = before.rfind(_HEADER)
            if header > 0 and before.find(_HEADER, 0, header) >= 0:
                self._report_headers(before[:header])
            self._index += before.count("\n")
            if header < 0:
                yield self._parse_headerless_entry(message_id, before, after.partition(_RULE)[0])
            else:
                end = after.find(_RULE)
                if end < 0 or after.find(_HEADER, 0, end) >= 0:
                    body = after.partition(_HEADER)[0]
                    if not _is_complete(body):
                        self._report_damage("the entry is cut short")
                    end = len(_text_written_by_mq(body))
                utc = _UTC.search(before, header)
                yield self._build_entry(
                    message_id,
                    after[:end],
                    before[utc.end() :] if utc else "",
                    time=utc[1] if utc else self._local_time(before, header, text),
                    qmgr=first_group(_QMGR.search(before, header)),
                    host=first_group(_HOST.search(before, header)),
                    thread=before[header : before.find(")", header, header + 40)][:40],
                )
            before = after
        self._report_headers(before)
        self._index += before.count("\n")

    def _parse_headerless_entry(self, message_id: str, before: str, text: str) -> Entry:
        """Parse an error log message without MQ's usual header, as in a z/OS or container log."""
        prefix = before[max(before.rfind("\n") + 1, len(before) - 200) :]
        iso = _ISO.search(prefix)
        time = f"{iso[1]}T{iso[2]}" if iso else self._undated_time(prefix)
        text = text[: limits.LOG_ENTRY_BYTES]
        if message_id.startswith("CSQ"):
            text = _OTHER_ZOS_MESSAGE.split(text, 1)[0]
            if text.endswith("+") and "\n" in text:
                text = text.rpartition("\n")[0]
            text = _CONTINUATION.sub("\n", text)
            found = _ZOS_PREFIX.match(text)
            qmgr, start = (found[1].upper(), found.end()) if found else ("", 0)
            return self._build_entry(message_id, text[start:].rstrip("+"), time=time, qmgr=qmgr)
        message, *inserts = re.split(
            r" \[(?=[A-Z][a-z]+Insert\d)", text.partition("\n")[0], maxsplit=1
        )
        if inserts:
            return self._build_entry(message_id, message, inserts[0], time=time)
        return self._build_entry(
            message_id, _text_written_by_mq(text.partition(_HEADER)[0]), time=time
        )

    def _build_entry(  # noqa: PLR0913
        self,
        message_id: str,
        text: str,
        inserts: str = "",
        *,
        time: str,
        qmgr: str = "",
        host: str = "",
        thread: str = "",
    ) -> Entry:
        """Return (line, time, thread, content) for an error log entry; repeats share a content."""
        time, meaning = time or self._passage.time_at(self._index), message_meaning(message_id)
        if not time and _WITHOUT_SEVERITY.fullmatch(message_id):
            meaning = meaning or UNKNOWN  # Someone pasted it, so it can be an error.
        stable = _without_variation(meaning, inserts, text) if meaning else None
        key = (message_id, qmgr, host, bool(time), time > FIRST_DATED, stable)
        if (content := self._by_text.get(key)) is None:
            source = self._source
            name = qmgr or source.qmgr
            # MQ continues AMQERR02.LOG in AMQERR01.LOG.
            file = "" if name and time > FIRST_DATED else re.sub(r"(?<=AMQERR0)\d", "", source.file)
            log = Log(name or self._container_qmgr, f"{source.origin} {host}", file, bool(time))
            pattern = _ZOS_MESSAGE if message_id.startswith("CSQ") else _MESSAGE
            sentence = pattern.match(text[:400]) if meaning is UNKNOWN else None
            message = without_passwords(" ".join(sentence[0].split())) if sentence else ""
            values = extract_entry_values(message_id, qmgr, inserts, text)
            content = self._by_text[key] = self._by_values.setdefault(
                (log, message_id, message, *values.items()),
                Content(log, message_id, values, message),
            )
        return self._passage.lines[self._index], time, thread, content

    def _report_damage(self, problem: str, later_lines: int = 0) -> None:
        self._damage.add(self._source.file, self._passage.lines[self._index + later_lines], problem)

    def _report_headers(self, text: str) -> None:
        """Report each error log header in a text as damaged, because no message ID follows it."""
        lines = 0
        for part in text.split(_HEADER)[:-1]:
            lines += part.count("\n")
            self._report_damage("the entry has a header but no message ID", lines)

    def _undated_time(self, prefix: str) -> str:
        """Return a z/OS job log line's time with a dummy date that advances at midnight, or ''."""
        if not (found := _TIME_OF_DAY.search(prefix)):
            return ""
        time = f"{found[1]}:{found[3]}:{found[4]}"
        # Smaller steps back are lines out of order, or the end of daylight saving time.
        if self._time_of_day and int(self._time_of_day[:2]) - int(time[:2]) > 1:
            self._day += timedelta(days=self._day.isoformat() < "0999")
        self._time_of_day = time
        return f"{self._day.isoformat()}T{time}"

    def _local_time(self, text: str, header: int, block: str) -> str:
        """Return the local time in an old-style error log header in ISO form, or ''."""
        start = max(text.rfind("\n", 0, header) + 1, header - 30)
        if not (found := _LOCAL_TIME.search(text, start, header)):
            return ""
        if self._day_first is None:
            self._day_first = _is_day_first({x[0] for x in _LOCAL_TIME.findall(block)})
        written, hour, minute, second, half = found.groups()
        day = _parse_local_date(written, self._day_first) or _parse_local_date(
            written, not self._day_first
        )
        if half:
            hour = str(int(hour) % 12 + 12 * (half == "P"))
        return f"{day}T{hour.zfill(2)}:{minute}:{second}" if day else ""


def _text_written_by_mq(text: str) -> str:
    """Trim what follows MQ's message and explanation in a log entry that lacks its end line."""
    text = text[: limits.LOG_ENTRY_BYTES]
    if not (message := _MESSAGE.match(text)):
        return text.partition("\n")[0]
    explanation = cast("re.Match[str]", _EXPLANATION.match(text, message.end()))  # It can be empty.
    return text[: explanation.end()]


def _is_complete(text: str) -> bool:
    sections = _LABEL.split(text[: limits.LOG_ENTRY_BYTES])
    ends_line = re.search(r"[.\u3002](?: *\n\s*(?:\n|\d|\Z)|\s*\Z)", sections[-1])
    return len(sections) != len(("message", "explanation")) and bool(ends_line)


def _without_variation(meaning: Meaning, inserts: str, text: str) -> tuple[str, str]:
    """Return a log entry's inserts and text without process IDs and the like, as a cache key."""
    most = limits.LOG_ENTRY_BYTES
    if meaning.inserts and "CommentInsert" in inserts:
        return _PROCESS_ID.sub("", inserts[:most]), "" if meaning.role == "abend" else text[:most]
    if meaning.role == "abend" and "'" in (message := text.partition("\n\n")[0]):
        text = message
    return inserts[:most], text[:most]


@lru_cache(maxsize=1024)
def _parse_local_date(written: str, day_first: bool) -> str:  # noqa: FBT001
    """Convert a date in a local format to ISO form; '' if it is invalid in that order."""
    parts = re.split(r"\D", written)
    month, day, year = map(int, parts)
    if len(parts[0]) == len("2026"):
        year, month, day = month, day, year
    elif day_first:
        month, day = day, month
    try:
        return date(2000 + year % 100, month, day).isoformat()
    except ValueError:
        return ""


def _is_day_first(dates: set[str]) -> bool:
    """Guess whether a log's numeric dates are day/month rather than month/day.

    The order that makes more dates valid wins, and then the one that puts them closer together.
    """

    def oddness(day_first: bool) -> tuple[int, int, bool]:  # noqa: FBT001
        days = [date.fromisoformat(day) for x in dates if (day := _parse_local_date(x, day_first))]
        span = (max(days) - min(days)).days if days else 0
        return -len(days), span, day_first != any("." in x for x in dates)

    return min((False, True), key=oddness)
