"""Split a file into commands, displayed objects and queue manager markers.

Formats are recognized line by line and not by the file's name, so a file may hold several. MQSC is
also found in shell commands that call runmqsc, and in YAML scalars such as a ConfigMap's.

These parts of a file are called events. Their line numbers start at 1, whereas an `index` into
`lines` starts at 0. A `match` is the result of `_LINE`, whose groups classify a line.

Source: CONTRACT, 1 and 6.
"""

import re
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import dropwhile
from typing import Final, NamedTuple

import yaml

from clwl_spark.mq.passwords import MASK, ends_in_secret
from clwl_spark.mq.read import display
from clwl_spark.mq.read.captures import DELETED_COPY, DUMP, KINDS, SCRIPT
from clwl_spark.mq.read.display import AMQ_KINDS, read_amq_objects
from clwl_spark.mq.read.dumps import has_filter
from clwl_spark.mq.read.keywords import ENDS, MQ_SYNTAX, OTHER_VERBS, VERBS
from clwl_spark.mq.read.mqsc import (
    is_mqsc_command,
    join_continuation_lines,
    parse_comment_attributes,
)
from clwl_spark.mq.read.records import (
    NOTHING_FOUND,
    Attributes,
    Captured,
    CommandFailure,
    EmbeddedOutput,
    Event,
    OtherLine,
    QmgrHint,
    ScriptCommand,
    SessionEnd,
    SessionStart,
    SkippedOutput,
    UnreadableText,
    of_type,
)
from clwl_spark.mq.read.rest import ERROR_LOG, read_embedded_response, read_rest_json
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.cleaning import clean
from clwl_spark.mq.text.encoding import detect_compression, is_binary
from clwl_spark.mq.text.lists import other_than
from clwl_spark.mq.text.matches import first_group, first_word

_WORD: Final = r"""(?>(?:"[^"]*+"|'[^']*+'|[^\s|<>&;"'`)])+)"""
_CALL: Final = re.compile(
    rf"""\brunmqsc(?:\.exe)?
    (?P<options>(?>(?:\s++(?:-[cenvx]*[fmuw]\s++{_WORD}|-{_WORD}|\d?(?:<<<|<<-?|<|>[>&]?)\s*+{_WORD}))*))
    \s++(?P<qmgr>"[^"\s]++"|'[^'\s]++'|[^\s|<>&;"'`)?\#]++)
    (?=\s*+(?:$|[<|&;>"'`)?\#\\]|\d>|-[a-z]\b))""",
    re.VERBOSE,
)
"""The options -f, -m, -u and -w take a value. Redirections may precede the name."""
_NAME: Final = re.compile(r"[\w./%]{1,48}")
_HERE: Final = re.compile(r"""(?<!<)<<-?\s*+['"\\]?(\w+)""")
_PRINTS: Final = re.compile(r"(?:^|[\s;&(])(?:echo|printf)\s|<<<")
_ROOT_PROMPT: Final = re.compile(r"^(?:\[[^\]]*+\]|[^\s#]++)#\s")
_TYPED: Final = re.compile(
    r"""\brunmqsc(?:\.exe)?(?>(?:\s++(?:-[cenx]*[muw]\s++\S++|-[cex]++))*)(?:\s++[^\s<|-][^\s<|]*+)?\s*+$"""
)
"""A call that reads the terminal and runs what is typed, which -f, -n and -v do not."""
_MAX_COMMAND_LINES: Final = 200
_MAX_COMMAND_LENGTH: Final = 50_000


class RunmqscCall(NamedTuple):
    """A call of runmqsc, with the word that ends its here-document ('' = it has none).

    `qmgr` is its argument, which may be a shell variable.
    """

    qmgr: str
    terminator: str


def find_runmqsc_call(line: str) -> RunmqscCall | None:
    """Find a call of runmqsc in a shell line, such as `runmqsc QM1 <<EOF`, or return None."""
    match = _CALL.search(line[:_MAX_COMMAND_LENGTH]) if "runmqsc" in line else None
    if match is None:
        return None
    here_document = _HERE.search(line)
    qmgr = match["qmgr"].strip("'\"")
    # An argument that is not a plain name, such as $QMGR, counts only if MQSC is fed to the call.
    if here_document or _NAME.fullmatch(qmgr) or "|" in line[: match.start()]:
        return RunmqscCall(qmgr, first_group(here_document))
    return None


def opens_session(line: str) -> bool:
    """Return whether a shell line starts an interactive runmqsc session.

    A call whose input comes from a pipe is not interactive.
    """
    match = _TYPED.search(line[:_MAX_COMMAND_LENGTH])
    return match is not None and "|" not in line[: match.start()]


def piped_scripts(lines: Sequence[str], index: int) -> tuple[list[tuple[str, str]], int]:
    """Read a command such as `echo "..." | runmqsc QM1`, which may span several lines.

    Return (queue manager, MQSC) for each such call, and the index of the line after the command.
    """
    # The command must start with echo, printf or a here-string.
    if not _PRINTS.search(lines[index]):
        return [], index + 1
    text = ""
    for at in range(index, min(len(lines), index + _MAX_COMMAND_LINES)):
        # A root prompt ends in #, which the lexer would take for the start of a comment.
        line = _ROOT_PROMPT.sub("", lines[at]) if at == index else lines[at]
        text += line[:-1] if line.endswith("\\") else f"{line}\n"
        # Give up if the command is too long, or if another echo starts before it has ended.
        starts_another = at > index and _PRINTS.search(line)
        if len(text) > _MAX_COMMAND_LENGTH or starts_another:
            break
        # The command may be complete once runmqsc appears, or if its first line is not continued.
        is_single_line = at == index and not line.rstrip().endswith(("\\", "|"))
        if "runmqsc" in line or is_single_line:
            with suppress(ValueError):  # A quote is still open, so read on.
                lexer = shlex.shlex(text, posix=True, punctuation_chars=True)
                lexer.whitespace_split = True
                return _runmqsc_pipelines(list(lexer)), at + 1
    return [], index + 1


def _runmqsc_pipelines(tokens: Sequence[str]) -> list[tuple[str, str]]:
    """Return (queue manager, MQSC) for each pipeline in a shell command that feeds runmqsc.

    It understands `echo "..." | runmqsc QM1` and `runmqsc QM1 <<< "..."`. The result is empty if
    any call of runmqsc is not understood.
    """
    scripts = []
    for stages in _split_pipelines(tokens):
        if not any("runmqsc" in word for stage in stages for word in stage):
            continue
        first_stage, *later_stages = stages
        if "<<<" in first_stage[:-1]:
            at = first_stage.index("<<<")
            mqsc = first_stage[at + 1]
            command = first_stage[:at] + first_stage[at + 2 :]
        else:
            mqsc = _echo_output(first_stage)
            command = next(iter(later_stages), [])
        # The lexer splits a redirection such as 2>&1 after the digit, so join that again.
        call = _CALL.search(re.sub(r" (\d) >", r" \1>", " ".join(command)))
        # With -v, runmqsc only checks the syntax.
        if not mqsc or call is None or "-v" in call.string[call.start() :].split():
            return []
        scripts.append((call["qmgr"], mqsc))
    return scripts


def _split_pipelines(tokens: Sequence[str]) -> list[list[list[str]]]:
    pipelines: list[list[list[str]]] = [[[]]]
    for word in tokens:
        stages = pipelines[-1]
        if word in (";", "&&", "||"):
            pipelines.append([[]])
        elif word == "|":
            stages.append([])
        else:
            stages[-1].append(word)
    return pipelines


def _echo_output(tokens: Sequence[str]) -> str:
    """Return the output of an echo or printf command; '' if it is neither, or not understood."""
    command = list(dropwhile(lambda word: word not in ("echo", "printf"), tokens))
    arguments = [word for word in command[1:] if not re.fullmatch("-[neE]+", word)]
    # With a redirection or a subshell, it is not known what reaches the pipe.
    if not arguments or not {">", ">>", ")", "("}.isdisjoint(arguments):
        return ""
    # The only format that is understood prints each argument on its own line.
    if command[0] == "printf" and len(arguments) > 1:
        return "\n".join(arguments[1:]) if arguments[0] == r"%s\n" else ""
    return " ".join(arguments).replace("\\n", "\n")


_NOT_LITERAL: Final = re.compile(r"""\n[ \t-]*+["']?[\w.-]++["']?: ++[>"']|\.mqsc["']?:\s++[^|]""")
_QUOTED_OR_FOLDED: Final = re.compile(r""": ++[>"']""")
"""It starts with a literal, so it rules out a dump much faster than `_NOT_LITERAL` does."""
_STATEMENT: Final = re.compile(rf"(?m)^[ \t]*+{MQ_SYNTAX.statement}")
_LOADER: Final = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


def unfold_yaml_scalars(text: str) -> tuple[list[str], list[int]] | None:
    """Unpack MQSC that is stored in folded, quoted or plain YAML values into separate lines.

    For example, a quoted value can have several commands on one line. A literal block (`|`) needs
    no such treatment. Return all lines of the text, and the original line number of each, or None
    if there is no such value.
    """
    # Scanning YAML is slow, so rule out most files with cheap tests first.
    may_be_yaml = ".mqsc" in text or _QUOTED_OR_FOLDED.search(text)
    scalars = [*_mqsc_scalars(text)] if may_be_yaml and _NOT_LITERAL.search(f"\n{text}") else []
    if not scalars:
        return None
    numbered: list[tuple[int, str]] = []
    position = 0
    line_number = 1
    # The empty scalar at the end makes the loop copy the text after the last real one.
    for scalar in [*scalars, _Scalar(len(text), len(text), "")]:
        numbered += enumerate(text[position : scalar.start].split("\n"), line_number)
        line_number += text.count("\n", position, scalar.start)
        numbered += _locate_lines(text, scalar, line_number)
        line_number += text.count("\n", scalar.start, scalar.end)
        position = scalar.end
    numbers, lines = zip(*numbered, strict=True)
    return list(lines), list(numbers)


class _Scalar(NamedTuple):
    """A YAML value, with its offsets in the file."""

    start: int
    end: int
    value: str


def _locate_lines(text: str, scalar: _Scalar, line_number: int) -> Iterator[tuple[int, str]]:
    """Yield (line number in the file, line) for a YAML value that starts on line `line_number`."""
    position = scalar.start
    for line in scalar.value.splitlines():
        # Locate the line by its first word, which folding leaves intact. The search is limited for
        # speed, and a line that is not found gets the previous line's number.
        word = first_word(line)
        word_start = text.find(word, position, min(scalar.end, position + 10_000))
        if word_start >= 0:
            line_number += text.count("\n", position, word_start)
            position = word_start + len(word)
        yield line_number, line


def _mqsc_scalars(text: str) -> Iterator[_Scalar]:
    """Yield the YAML values that hold MQSC, except literal blocks, up to the first YAML error.

    A literal block (`|`) already has one MQSC line for each line of the file.
    """
    key = ""
    depth = 0
    is_value = False
    text = re.sub(r"(?m)^\t+", lambda tabs: " " * len(tabs[0]), text)  # YAML forbids tabs.
    with suppress(yaml.YAMLError, ValueError):
        for token in yaml.scan(text, _LOADER):
            depth += isinstance(token, yaml.FlowMappingStartToken | yaml.FlowSequenceStartToken)
            depth -= isinstance(token, yaml.FlowMappingEndToken | yaml.FlowSequenceEndToken)
            if depth > limits.NESTING:  # Untrusted input can use deep nesting to slow the scan.
                return
            if isinstance(token, yaml.ScalarToken):
                if is_value and token.start_mark and token.end_mark and _is_folded_mqsc(key, token):
                    yield _Scalar(token.start_mark.index, token.end_mark.index, token.value)
                # When a value is reached, the previous scalar was its key.
                key = token.value
            # The next token is a value if this one is a colon or an anchor.
            is_value = isinstance(token, yaml.ValueToken | yaml.AnchorToken)


def _is_folded_mqsc(key: str, token: yaml.ScalarToken) -> bool:
    # Only a plain scalar has no `style`. That of a folded block is ">".
    is_multiline = token.style == ">" or (token.style and "\n" in token.value)
    may_be_script = "mqsc" in key or bool(is_multiline)
    return may_be_script and token.style != "|" and bool(_STATEMENT.search(token.value))


_LINE: Final = re.compile(
    r"""\s*+(?:
      (?P<blank>$)
    | [*\#]+\s*Queue\ manager(?:\ name)?\s*:\s*(?P<dump>\S+)\s*\**\s*$
    | \*\s*Command\ issued\s*:(?P<issued>.*dmpmqcfg.*)
    | \*\ Captured:(?P<captured>[A-Z !]+|\ COPY:[a-z]+:[\w./%]+)$
    | (?P<comment>\*)
    | (?P<echo>\d+)\ :\s(?P<echoed>.*)
    | (?P<aside>:\s++(?:\*|$)|(?:setmqaut|GRTMQMAUT)\s)
    | AMQ(?P<amq>\d{4})(?P<severity>[A-Z])?:
    | .*Starting\ MQSC\ for\ queue\ manager\ (?P<session>\S+)
    | (?P<ending>(?:\d+|One|No)\ (?:MQSC\ )?commands?\ (?:read|have\ a)|All\ valid\ MQSC\ commands)
    | (?P<prompt>[\w./%]{1,48})\s?>\s?(?:DIS|DEF|ALT|DELETE|START|STOP|REF|SET|PING|END)\w*\b
    | (?P<verb>[A-Za-z]+)\b(?!\s*[:=])
    | .{0,100}?(?<![A-Z])(?P<csq>CSQ[A-Z0-9]\d{3}[A-Z])\b
    )""",
    re.VERBOSE | re.IGNORECASE,
)
_ECHO_REST: Final = re.compile(r"\s+: ?(.*)")
_COMMAND: Final = re.compile(r"\s*[A-Za-z]+\s+(?:[A-Za-z]+\s*(?:\(|$|[+-]\s*$|\s)|[+-]\s*$)")
_TERMINATED: Final = re.compile(r"((?>(?:[^;']++|'[^']*+'?+)*));(.*)", re.DOTALL)
_URL: Final = re.compile(r"/admin/(?:action/)?qmgr/([\w.%]{1,48})\s*(?:$|[/<|&;>\"'`)?])")
_OUTPUT: Final = re.compile(r"Copyright IBM|Starting MQSC|^\s*\d+ : ")
_LOGGED: Final = re.compile(r"\s*\d[^()]{5,40} - Process\(\d+\.\d+\)")
_LOGGED_END: Final = re.compile(r"-{5} \S+ : \d+ -+")
_MAX_LOG_ENTRY_LINES: Final = 100
_BANNER: Final = re.compile(r"\(C\) Copyright IBM Corp", re.IGNORECASE)
_LOCAL_SESSION: Final = re.compile(r"[^():]*\bMQSC\b[^():]*$")
_FAILED: Final = re.compile(
    r"\b(?:error|invalid|failed|cannot|unable|unknown|missing|already|not)\b", re.IGNORECASE
)
_FAILED_CODES: Final = frozenset({"8148", "8151", "8242", "8405", "8427"})
"""Failures whose text does not say so. Old releases print no severity."""
_ZOS_FAILED: Final = re.compile(r"CSQ[9MNU]\d{3}E")
_CHANGING_VERBS: Final = frozenset({*VERBS, "SET", "STOP", "START", "STA", "REFRESH", "RESET"})
_NUMBERED: Final = re.compile(r"(.{72})\d{8}\s*$")

ScanResult = tuple[list[Event], int]
"""Events, and the index of the next line to scan."""
Lines = Sequence[str]
Match = re.Match[str]


def scan_events(text: str) -> Iterator[Event]:
    """Parse MQSC, DISPLAY output or REST JSON into commands, objects and session markers."""
    text = text.lstrip("\ufeff").replace("\r", "")
    if not text.strip():
        yield UnreadableText(1, "", "the file is empty")
        return
    if is_binary(text):
        yield UnreadableText(1, ascii(text[:20]), _binary_file_reason(text))
        return
    text = clean(text, MQ_SYNTAX).replace("\x07", "")
    for event in _without_split_secrets(_scan_by_format(text)):
        if isinstance(event, EmbeddedOutput):
            # Output inside a JSON reply has no lines of its own in the file, so it gets the
            # reply's.
            inner = _scan_lines(event.text.split("\n"))
            yield from (replace(part, line=event.line) for part in inner)
        else:
            yield event


def _scan_by_format(text: str) -> Iterable[Event]:
    """Scan a text as JSON, as MQSC inside YAML values, or else line by line."""
    json_events = read_rest_json(text)
    if json_events is not None:
        return json_events
    unfolded = unfold_yaml_scalars(text)
    if not unfolded:
        lines = text.split("\n")
        # Cut z/OS sequence numbers (columns 73-80) if all lines have them.
        if all(_NUMBERED.match(line) for line in lines if line.strip()):
            lines = [line[:72] for line in lines]
        return _scan_lines(lines)
    # Unfolding adds lines, so each event's line is mapped back to the one in the file.
    lines, numbers = unfolded
    return [replace(event, line=numbers[event.line - 1]) for event in _scan_lines(lines)]


def _without_split_secrets(events: Iterable[Event]) -> Iterator[Event]:
    """Yield the events, masking stray lines that may hold the rest of a password.

    If a command breaks off inside PASSWORD(...), its next lines would be reported as unreadable,
    with the password in them. They are masked up to the closing parenthesis.
    """
    previous_text = ""
    is_inside_secret = False
    for event in events:
        is_stray = isinstance(event, OtherLine | UnreadableText) or (
            isinstance(event, ScriptCommand) and not is_mqsc_command(event.text)
        )
        text = getattr(event, "text", "")
        if is_stray and (is_inside_secret or ends_in_secret(previous_text)):
            is_inside_secret = ")" not in text
            yield OtherLine(event.line, MASK)
        else:
            is_inside_secret = False
            yield event
        previous_text = text


def _binary_file_reason(text: str) -> str:
    compression = detect_compression(text)
    if compression == "ZIP":
        return "this is an Office document or another ZIP file; save its contents as plain text"
    if compression:
        return f"the file is compressed with {compression}; unpack it first"
    return (
        "the file contains binary data; if it is EBCDIC text, specify its code page with --encoding"
    )


def _scan_lines(lines: Lines) -> Iterator[Event]:
    """Yield the events in a file's lines, choosing a reader by how each line starts.

    Attributes in the comments directly above a command, such as `* ALTDATE(2026-01-02)`, are added
    to that command's notes.
    """
    index = 0
    notes: Attributes = {}
    while index < len(lines):
        match = _LINE.match(lines[index])
        if match:  # Blank lines and comments have no reader, and are skipped.
            kind = match.lastgroup or ""  # The group that matched names the kind of line.
            events, next_index = _READERS.get(kind, _skip_line)(lines, index, match)
        else:
            kind = ""
            events, next_index = (
                read_embedded_response(lines, index)
                or _read_log_entry(lines, index)
                or _read_unknown(lines, index)
            )
        if kind == "comment":
            notes.update(parse_comment_attributes(lines[index]))
        elif kind != "blank":
            if notes and events and isinstance(events[0], ScriptCommand):
                events[0].notes.update(notes)
            notes = {}
        index = next_index
        yield from events


def _read_unknown(lines: Lines, index: int) -> ScanResult:
    """Read a line that is not MQSC; return its events and the index of the next line.

    It may be a shell command that pipes MQSC into runmqsc, or that names a queue manager.
    """
    return _read_piped(lines, index) or (_read_other_line(lines, index), index + 1)


def _read_piped(lines: Lines, index: int) -> ScanResult | None:
    """Read a shell command such as `echo "..." | runmqsc QM1` as a session with that MQSC.

    Return its events and the index of the next line, or None to have it read as an ordinary line.
    That is so if there is no such command, or if it changes nothing, as with a DISPLAY. It is also
    so if runmqsc's output follows, because that repeats the MQSC, which would be applied twice.
    """
    scripts, end = piped_scripts(lines, index)
    next_line = next((later_line for later_line in lines[end : end + 3] if later_line.strip()), "")
    if not scripts or _OUTPUT.search(next_line):
        return None
    events: list[Event] = []
    # Each script is read like a here-document. Its events get lines within the shell command.
    for qmgr, text in scripts:
        events.append(SessionStart(index + 1, qmgr, "here"))
        events += (
            replace(event, line=min(index + event.line, end))
            for event in _scan_lines(text.split("\n"))
        )
        # An error message directly below the shell command means that its last MQSC failed.
        if re.match(r"\s*AMQ\d{4}E", next_line):
            events.append(CommandFailure(end + 1, next_line.strip()))
        events.append(SessionEnd(end))
    verbs = {script.verb for script in of_type(events, ScriptCommand)}
    return (events, end) if verbs & _CHANGING_VERBS else None


def _read_log_entry(lines: Lines, index: int) -> ScanResult | None:
    """Skip an error log entry that starts on this line, with its explanation; None if none does."""
    if not _LOGGED.match(lines[index]):
        return None
    limit = min(len(lines), index + _MAX_LOG_ENTRY_LINES)
    # A line of dashes ends the entry. Without one, only this line is skipped.
    ends = (at for at in range(index + 1, limit) if _LOGGED_END.match(lines[at]))
    entry: list[Event] = [SkippedOutput(index + 1, ERROR_LOG)]
    return entry, next(ends, index) + 1


def _read_other_line(lines: Lines, index: int) -> list[Event]:
    line = lines[index]
    call = find_runmqsc_call(line)
    if call:
        # A here-document is certainly for the queue manager in the call. Any other call is only a
        # hint, which counts if the output names none.
        here_document = SessionStart(index + 1, call.qmgr, "here", call.terminator)
        return [here_document if call.terminator else QmgrHint(index + 1, call.qmgr, line)]
    url = _URL.search(line)
    if url:
        return [QmgrHint(index + 1, url[1], line)]
    # Below the copyright line, runmqsc names the queue manager in the user's language.
    before = lines[max(0, index - 2) : index]
    if "MQSC" in line and _LOCAL_SESSION.match(line) and any(map(_BANNER.search, before)):
        # In "MQSC für QM7 wird gestartet.", it is the last word with a capital letter or a digit.
        words = other_than(line.split(), "MQSC")
        names = [word.rstrip(".") for word in words if re.search(r"[A-Z0-9]", word)]
        return [SessionStart(index + 1, names[-1], "session")] if names else []
    return [OtherLine(index + 1, line)]


def _skip_line(_lines: Lines, index: int, _match: Match) -> ScanResult:
    return [], index + 1


def _read_session_start(_lines: Lines, index: int, match: Match) -> ScanResult:
    origin = "dump" if match["dump"] else "session"
    name = match["dump"] or match["session"].removesuffix(".")
    return [SessionStart(index + 1, name.strip("'\""), origin)], index + 1


def _read_dump_command(_lines: Lines, index: int, match: Match) -> ScanResult:
    return [Captured(index + 1, DUMP, whole=not has_filter(match["issued"]))], index + 1


def _read_captures(_lines: Lines, index: int, match: Match) -> ScanResult:
    """Read a comment of `clwl export`, such as `* Captured: QUEUE` or `* Captured: !TOPIC`.

    It says which types of object the original files listed in full.
    """
    subjects = [
        subject
        for subject in match["captured"].split()
        if subject.lstrip("!") in (DUMP, SCRIPT, *KINDS) or subject.startswith(DELETED_COPY)
    ]
    # A leading ! means that the list was incomplete. Each comment also adds !DUMP. Without it, the
    # export could count as a complete script, even if the original files were incomplete.
    events: list[Event] = [
        Captured(index + 1, subject.lstrip("!"), whole=not subject.startswith("!"))
        for subject in (f"!{DUMP}", *subjects)
    ]
    return events, index + 1


def _read_session_end(_lines: Lines, index: int, _match: Match) -> ScanResult:
    return [SessionEnd(index + 1)], index + 1


def _read_prompt(lines: Lines, index: int, match: Match) -> ScanResult:
    """Take a `QM1>` prompt as a hint of the queue manager. runmqsc echoes the command later."""
    return [QmgrHint(index + 1, match["prompt"], lines[index])], index + 1


def _read_echo(lines: Lines, index: int, match: Match) -> ScanResult:
    """Read a numbered command that runmqsc echoed, with its unnumbered continuation lines.

    An echo looks like `1 : DEFINE QLOCAL(A) +`, and its continuation like `: CLUSTER(CL1)`.
    """
    echoed = [match["echoed"]]
    end = index + 1
    for at in range(end, len(lines)):
        rest = _ECHO_REST.match(lines[at])
        if rest:
            echoed.append(rest[1])
            end = at + 1
        elif lines[at].strip():
            break
    joined = join_continuation_lines(echoed, 0, echoed[0])
    text = joined.text.strip()
    verb = first_word(text).upper()
    # The number is cut to nine digits, because the pattern accepts any number of them.
    return [
        ScriptCommand(index + 1, text, verb, int(match["echo"][:9]), joined.notes, joined.cut)
    ], end


def _read_command(lines: Lines, index: int, match: Match) -> ScanResult:
    line = lines[index]
    verb = match["verb"].upper().removesuffix(";")
    # Prose can begin with a verb too. END, QUIT and EXIT must stand alone on their line.
    if verb in ENDS:
        is_command = line.strip().rstrip(";").isalpha()
    else:
        is_command = (verb in VERBS or verb in OTHER_VERBS) and bool(_COMMAND.match(line))
    if not is_command:
        message = display.MESSAGE.match(line)
        return _read_zos_message(lines, index, message) if message else _read_unknown(lines, index)
    joined = join_continuation_lines(lines, index, line.lstrip())
    text = joined.text
    after_semicolon = ""
    # A semicolon outside quotes ends the command.
    if ";" in text and (ended := _TERMINATED.match(text)):
        text = ended[1]
        after_semicolon = ended[2].strip()
    events: list[Event] = [ScriptCommand(index + 1, text, verb, 0, joined.notes, joined.cut)]
    if after_semicolon:
        reason = "this text follows a semicolon, so MQ ignores it; move it to its own line"
        events.append(UnreadableText(index + 1, after_semicolon, reason))
    return events, joined.next_index


def _read_amq_message(lines: Lines, index: int, match: Match) -> ScanResult:
    line = lines[index]
    code = match["amq"]
    displayed, end = read_amq_objects(lines, index, code)
    if displayed:
        return list(displayed), end
    if (code, match["severity"]) == ("8420", "I"):  # Channel Status not found
        return [SkippedOutput(index + 1, NOTHING_FOUND)], index + 1
    failed = match["severity"] in ("E", "S", "T") or code in _FAILED_CODES
    # Old releases print no severity, so there the message's words have to decide.
    if failed or (match["severity"] is None and _FAILED.search(line)):
        return [CommandFailure(index + 1, line.strip())], index + 1
    # If attributes of an unsupported kind followed, report them as skipped under this heading.
    heading = line.partition(":")[2].strip().rstrip(".")
    has_skipped = end > index + 1 and code not in AMQ_KINDS
    return ([SkippedOutput(index + 1, f"'{heading}'")] if has_skipped else []), max(end, index + 1)


def _read_zos_message(lines: Lines, index: int, match: Match) -> ScanResult:
    # The second group of `display.MESSAGE` is the message's ID, such as CSQM401I.
    code = match[2]
    if display.is_zos_display(code):
        displayed, end = display.read_zos_objects(lines, index, match)
        return list(displayed), max(end, index + 1)
    # MQ found no objects that match the request.
    if code == "CSQM297I":
        return [SkippedOutput(index + 1, NOTHING_FOUND)], index + 1
    name = display.zos_target_qmgr(lines[index])
    if name:
        return [SessionStart(index + 1, name, "zos")], index + 1
    failure = CommandFailure(index + 1, lines[index].strip())
    return ([failure] if _ZOS_FAILED.match(code) else []), index + 1


def _read_logged_zos_message(lines: Lines, index: int, match: Match) -> ScanResult:
    message = display.MESSAGE.match(lines[index])
    return _read_zos_message(lines, index, message) if message else _skip_line(lines, index, match)


_READERS: Final[dict[str, Callable[[Lines, int, Match], ScanResult]]] = {
    "dump": _read_session_start,
    "session": _read_session_start,
    "issued": _read_dump_command,
    "captured": _read_captures,
    "echoed": _read_echo,
    "amq": _read_amq_message,
    "severity": _read_amq_message,
    "ending": _read_session_end,
    "prompt": _read_prompt,
    "verb": _read_command,
    "csq": _read_logged_zos_message,
}
