"""Turn bytes into text. UTF-8, UTF-16 and UTF-32 identify themselves; the user names any other."""

import codecs
import json
import re
from collections.abc import Iterator
from mmap import mmap
from statistics import pvariance
from typing import IO, Final

from clwl_spark.errors import IngestError

_WIDE: Final = ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")
"""UTF-32 comes first, because one of its byte order marks begins with one of UTF-16's."""
_SAMPLE: Final = 400
_BLOCK: Final = 8 << 20
_CONTROLS: Final = re.compile("[\x00-\x08\x0e-\x1a\x1c-\x1f]")
_COMPRESSION_MARKS: Final = {
    "\x1f\ufffd": "gzip",
    "PK\x03\x04": "ZIP",
    "BZh": "bzip2",
    "\ufffd7zXZ": "xz",
}
"""The first characters that `decode` gives for a compressed file -> its format."""

_UTF16_WORDS: Final = re.compile(rb"(?:[ -~]\x00){8}")
_ASCII_LINE: Final = re.compile(rb"[ -~]{16}\r?\n(?!\x00)")

_EBCDIC_SAMPLE: Final = 64 << 10
_RECORD_LENGTHS: Final = (80, 121, 133)
"""Record lengths of a z/OS data set copied without line ends: source members, listings."""

_CP037_TO_CP1047: Final = str.maketrans("\u00dd\u00a8[]\u00ac^", "[]\u00dd\u00a8^\u00ac")
"""The characters in which code page 1047 (z/OS UNIX) differs from Python's 037."""
_BRACKETS: Final = {"cp1047": b"\xad\xbd", "cp037": b"\xba\xbb", "cp500": b"\x4a\x5a"}
"""Code page -> its square brackets; letters, digits, braces and most signs are the same in all."""


class EncodingError(IngestError):
    """A file is not Unicode, and the user has not named its encoding."""


def decode(data: bytes, encoding: str | None = None) -> str:
    """Decode a file from any platform to text with LF line ends and no byte order mark.

    `encoding` applies only if the data is not Unicode, so that one command can read the files of
    z/OS and of other platforms. It is any of Python's, or `ebcdic`, `ibm-037`, `cp1047` and the
    like. The records of a z/OS data set become lines.

    Invalid bytes become U+FFFD, so check a user's file with `encoding_problem` first.
    """
    text = _decode(data, encoding)
    if "\r" in text:  # A search for one character is much faster than one for two.
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    return text


def decode_file(data: bytes, name: str, encoding: str | None) -> str:
    """Decode a user's whole file, or raise `EncodingError`."""
    problem = encoding_problem(data, encoding)
    if problem:
        raise EncodingError(f"{name}: {problem}")
    return decode(data, encoding)


def decode_blocks(head: bytes, rest: IO[bytes], encoding: str | None = None) -> Iterator[str]:
    """Decode a byte stream of any size, yielding text chunks that end at line ends.

    `head` holds the bytes that were already read. Later blocks have about the same size.
    """
    codec = encoding_from_bom(head) or json.detect_encoding(head)
    if codec in _WIDE:
        # Each block gets the byte order mark, by which `decode` knows its encoding.
        mark, line_feed, carriage_return = (char.encode(codec) for char in "\ufeff\n\r")
    else:
        mark, line_feed, carriage_return = b"", b"\n", b"\r"
    ends = [b"\x15", b"\x25"] if is_ebcdic(head, encoding) else [line_feed]
    data, width = head, len(line_feed)
    while more := rest.read(len(head)):
        last = max(map(data.rfind, ends))
        if last < 0:  # A CR at the very end may be the first half of a CRLF.
            last = data.rfind(carriage_return, 0, -width)
        cut = last + width if last >= 0 and last % width == 0 else len(data)
        block, data = data[:cut], data[cut:] + more
        yield decode(mark + block, encoding)
    yield decode(mark + data, encoding)


def to_utf8(data: bytes, encoding: str | None = None) -> bytes:
    """Convert a file to UTF-8, keeping its line ends. Plain UTF-8 is returned without a copy."""
    is_plain = json.detect_encoding(data) == "utf-8" and _first_invalid_byte(data) is None
    if is_plain and (data.isascii() or codecs.BOM_UTF8 not in data):
        return data
    return _decode(data, encoding).encode(errors="replace")


def encoding_problem(data: bytes | mmap, encoding: str | None = None) -> str:
    """Explain why a file cannot be decoded, and name its likely encoding; '' if it can be.

    Binary data is no problem here, because each reader has its own advice for it.
    """
    head = data[:_EBCDIC_SAMPLE]
    codec = json.detect_encoding(head)
    is_8bit = codec.startswith("utf-8")
    invalid = _first_invalid_byte(data) if codec == "utf-8" else None
    if invalid is not None and encoding and _is_family_of(head, encoding):
        invalid = None
    if invalid is not None and (page := _likely_ebcdic_page(head)):
        return f"the file is not UTF-8, but probably EBCDIC. Specify --encoding {page}"
    # A file that is UTF-16 after its first lines has many zero bytes, but is not binary.
    if is_binary(decode(head.partition(b"\n")[0] if is_8bit else head, encoding)):
        return ""
    if is_8bit:
        is_mixed = data.find(b"\0") >= 0 and _UTF16_WORDS.search(data) is not None
    else:
        is_mixed = _ASCII_LINE.search(data) is not None
    if is_mixed:
        return (
            "the file is partly UTF-16, as after >> in Windows PowerShell, so no --encoding fits "
            "all of it. Save its parts as separate files, or all as UTF-8"
        )
    if invalid is None or is_binary(decode(head)):
        return ""
    line = 1 + data[:invalid].count(b"\n")
    return f"line {line:,} is not UTF-8, but probably Windows-1252. Specify --encoding cp1252"


def check_encoding_name(encoding: str | None) -> None:
    if encoding:
        _codec(encoding)


def is_ebcdic(head: bytes, encoding: str | None) -> bool:
    """Return whether the user has named an EBCDIC code page, and it applies to this file."""
    return bool(encoding and _names_ebcdic(encoding) and _applies_to(head, encoding))


def is_binary(text: str) -> bool:
    """Return whether decoded text is really binary data, or EBCDIC that was not recognized.

    The signs are many control characters, or @ (an EBCDIC blank) in place of blanks.
    """
    sample = text[:_SAMPLE]
    if len(_CONTROLS.findall(sample)) > len(sample) / 20:
        return True
    return " " not in sample and sample.count("@") > len(sample) / 20


def detect_compression(text: str) -> str:
    """Name the compression of a decoded file; '' = none is known."""
    return next((by for mark, by in _COMPRESSION_MARKS.items() if text.startswith(mark)), "")


def encoding_from_bom(data: bytes) -> str | None:
    """Return the UTF-16 or UTF-32 codec that a byte order mark indicates, or None."""
    return next((x for x in _WIDE if data.startswith("\ufeff".encode(x))), None)


def _decode(data: bytes, encoding: str | None) -> str:
    codec: str = json.detect_encoding(data)
    if encoding and _applies_to(data, encoding):
        if _names_ebcdic(encoding):
            text = data.decode(_codec(encoding), "replace")
            if encoding.endswith("1047"):
                text = text.translate(_CP037_TO_CP1047)
            text = text.replace("\r\x85", "\n").replace("\x85", "\n")
            return text if "\n" in text else _split_fixed_records(text)
        codec = _codec(encoding)
    # Concatenated files have a byte order mark at the start of each part.
    return data.decode(codec, "replace").replace("\ufeff", "")


def _applies_to(data: bytes, encoding: str) -> bool:
    """Return whether a file, or its start, is not Unicode, and so has the user's encoding."""
    is_unicode = json.detect_encoding(data) != "utf-8" or _first_invalid_byte(data) is None
    return not is_unicode and _is_family_of(data[:_EBCDIC_SAMPLE], encoding)


def _is_family_of(head: bytes, encoding: str) -> bool:
    """Return whether a file and an encoding are both EBCDIC, or both like ASCII.

    One folder can have files from z/OS and from Windows, and the wrong family garbles every word.
    """
    is_like_ebcdic = _count_letters(head, "cp037") > _count_letters(head, "latin-1")
    return is_like_ebcdic == _names_ebcdic(encoding)


def _count_letters(data: bytes, codec: str) -> int:
    return len(re.findall("[A-Za-z0-9 ]", data.decode(codec)))


def _names_ebcdic(encoding: str) -> bool:
    return "A".encode(_codec(encoding)) == b"\xc1"


def _first_invalid_byte(data: bytes | mmap) -> int | None:
    """Return the offset of the first byte that is not valid UTF-8, or None."""
    start = 0
    while start < len(data):
        block = data[start : start + _BLOCK]
        is_last = start + _BLOCK >= len(data)
        try:
            # This leaves a character that the block cuts for the next one.
            start += len(block) if block.isascii() else codecs.utf_8_decode(block, None, is_last)[1]
        except UnicodeDecodeError as error:
            return start + error.start
    return None


def _codec(encoding: str) -> str:
    """Return Python's codec for a name that may be IBM's, or raise `IngestError`."""
    page = re.sub(r"^(?:ibm|cp)-?(?=\d)", "cp", encoding.lower().replace("_", "-"))
    page = {"ebcdic": "cp037", "cp37": "cp037", "cp1047": "cp037"}.get(page, page)
    try:
        "A".encode(page)
    except (LookupError, UnicodeError) as error:
        raise IngestError(
            f"unknown encoding '{encoding}'; use a Python encoding name, or ebcdic, cp037, cp1047 "
            "or cp500"
        ) from error
    return page


def _likely_ebcdic_page(head: bytes) -> str | None:
    """Return the code page to suggest for a file; None if it does not look like EBCDIC.

    Square brackets distinguish the z/OS code pages. Without any, the result is 1047.
    """
    if _count_letters(head, "cp037") <= len(head) / 2:
        return None
    return max(_BRACKETS, key=lambda page: min(map(head.count, _BRACKETS[page])))


def _split_fixed_records(text: str) -> str:
    """Split a z/OS data set that has no line ends into one line per record."""
    fitting = [size for size in _RECORD_LENGTHS if text and len(text) % size == 0]
    if not fitting:
        return text
    length = max(fitting, key=lambda size: _column_alignment(text[:_EBCDIC_SAMPLE], size))
    return "\n".join(text[at : at + length].rstrip() for at in range(0, len(text), length))


def _column_alignment(text: str, length: int) -> float:
    """Score a candidate z/OS record length by how much its columns differ in their share of blanks.

    At a wrong length all columns look alike, so the score is low.
    """
    columns = (text[at::length] for at in range(length))
    return pvariance([x.count(" ") / len(x) for x in columns])
