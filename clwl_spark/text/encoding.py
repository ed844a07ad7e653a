"""Detect a file's encoding, and decode it: UTF-8, UTF-16, UTF-32, Windows-1252 or EBCDIC."""

import codecs
import re
from collections.abc import Iterator
from statistics import pvariance
from typing import IO, Final

from clwl_spark.errors import IngestError

_WIDE: Final = ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be")
"""UTF-32 comes first, because one of its byte order marks begins with one of UTF-16's."""
_SAMPLE: Final = 400
_MIN_ZERO_SHARE: Final = 0.4
_RECORD_LENGTHS: Final = (80, 121, 133)
"""Record lengths of a z/OS data set copied without line ends: source members, listings."""

_CP037_TO_CP1047: Final = str.maketrans("\u00dd\u00a8[]\u00ac^", "[]\u00dd\u00a8^\u00ac")
"""The characters in which code page 1047 (z/OS UNIX) differs from Python's 037."""

_COMPRESSION_MARKS: Final = {
    "\x1f\x8b": "gzip",
    "PK\x03\x04": "ZIP",
    "BZh": "bzip2",
    "\xfd7zXZ": "xz",
}
"""The first characters of a compressed file -> its format."""

_WINDOWS: Final = "".join(
    bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(256)
)
"""Windows-1252, with Latin-1 for the five bytes that it leaves undefined."""
_MULTIBYTE: Final = re.compile(rb"[\xc2-\xdf][\x80-\xbf]|[\xe0-\xf4][\x80-\xbf]{2}")
_BLOCK: Final = 8 << 20
_UTF16_MARKS: Final = {codecs.BOM_UTF16_LE: "utf-16-le", codecs.BOM_UTF16_BE: "utf-16-be"}
_UTF16_RUN: Final = re.compile(
    rb"\x00(?:[\t\n\r -~]\x00){3}|(?:\n|\xef\xbb\xbf)(\xff\xfe|\xfe\xff)"
)
_UTF16_END: Final = {
    codec: re.compile(rb"[^\x00]{6,}|[^\x00]{2,}\Z|" + mark[::-1])
    for mark, codec in _UTF16_MARKS.items()
}
"""Where UTF-16 may end: at a run without zero bytes, or at the mark of the other byte order."""
_NARROW_TEXT: Final = re.compile(rb"[\t\n\r\f\x1b -\xff]+")
_WORD: Final = re.compile(rb"[ -~]{3}")

_CONTROLS: Final = re.compile("[\x00-\x08\x0e-\x1a\x1c-\x1f]")

_EBCDIC_SAMPLE: Final = 64 << 10
_EBCDIC_MIN_BYTES: Final = 16
_MAX_FOREIGN_SHARE: Final = 0.02
_BRACKETS: Final = {"cp1047": b"\xad\xbd", "cp037": b"\xba\xbb", "cp500": b"\x4a\x5a"}
"""Code page -> its square brackets; letters, digits, braces and most signs are the same in all."""
_ASCII: Final = bytes(range(128))
_EBCDIC: Final = bytes(
    {
        *"".join(map(chr, range(0x20, 0x7F))).encode("cp037"),
        *(byte for pair in _BRACKETS.values() for byte in pair),
        *b"\x05\x0d\x15\x25",
    }
)
"""The bytes that occur in EBCDIC text, in any of these code pages."""


def decode(data: bytes, encoding: str | None = None) -> str:
    """Decode a file from any platform to text with LF line ends and no byte order mark.

    Without an encoding, a byte order mark decides. Otherwise UTF-16 is recognized by its zero
    bytes, and a line that is neither UTF-8 nor EBCDIC is read as Windows-1252. The encoding may
    change within a file, as it does when files are concatenated or PowerShell appends to one.
    The records of a z/OS data set become lines, and invalid bytes become U+FFFD.

    `encoding` is any of Python's, or `ebcdic`, `ibm-037`, `cp1047` and the like. An unknown one
    raises `IngestError`.
    """
    return _normalize(_decode_as(data, encoding) if encoding else _detect_and_decode(data))


def _normalize(text: str) -> str:
    """Convert all line ends to LF, and remove byte order marks."""
    if "\r" in text:  # A search for one character is much faster than one for two.
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    return text.replace("\ufeff", "")


def decode_blocks(head: bytes, rest: IO[bytes], encoding: str | None = None) -> Iterator[str]:
    """Decode a byte stream of any size and encoding, yielding text chunks that end at line ends.

    `head` holds the bytes that were already read. Later blocks have about the same size.
    """
    codec = encoding_from_bom(head) or encoding or encoding_from_content(head)
    ends, carriage_return = [b"\x15", b"\x25"] if detect_ebcdic_page(head) else [b"\n"], b"\r"
    if codec and (wide := encoding_from_bom(head) or encoding_from_content(head)) in _WIDE:
        ends, carriage_return = ["\n".encode(str(wide))], "\r".encode(str(wide))
    data, width = head, len(carriage_return)
    while more := rest.read(len(head)):
        last = max(map(data.rfind, ends))
        if last < 0:  # A CR at the very end may be the first half of a CRLF.
            last = data.rfind(carriage_return, 0, -width)
        cut = last + width if last >= 0 and last % width == 0 else len(data)
        block, data = data[:cut], data[cut:] + more
        if codec or b"\0" in block:
            yield decode(block, codec)
        else:
            yield _normalize(_decode_8bit(block))
    yield decode(data, encoding if data is head else codec)


def to_utf8(data: bytes) -> bytes:
    """Convert a file to UTF-8, keeping its line ends. Plain UTF-8 is returned without a copy."""
    is_plain = b"\0" not in data and (data.isascii() or _is_unmarked_utf8(data))
    return (
        data
        if is_plain
        else _detect_and_decode(data).replace("\ufeff", "").encode(errors="replace")
    )


def _is_unmarked_utf8(data: bytes) -> bool:
    """Return whether all the data is valid UTF-8 without a byte order mark."""
    decoder = codecs.getincrementaldecoder("utf-8")()
    try:
        for at in range(0, len(data), _BLOCK):
            decoder.decode(data[at : at + _BLOCK])
        decoder.decode(b"", final=True)
    except UnicodeDecodeError:
        return False
    return codecs.BOM_UTF8 not in data


def detect_ebcdic_page(data: bytes) -> str | None:
    """Return the EBCDIC code page of a file, from its start; None if it is not EBCDIC.

    EBCDIC's letters and digits are bytes that ASCII text does not have. Square brackets
    distinguish the z/OS code pages; without any, the result is 1047.
    """
    sample = data[:_EBCDIC_SAMPLE]
    if len(sample) < _EBCDIC_MIN_BYTES or len(sample.translate(None, _ASCII)) < len(sample) / 3:
        return None
    if len(sample.translate(None, _EBCDIC)) > len(sample) * _MAX_FOREIGN_SHARE or _is_utf8_prefix(
        sample
    ):
        return None
    return max(_BRACKETS, key=lambda page: min(map(sample.count, _BRACKETS[page])))


def _is_utf8_prefix(sample: bytes) -> bool:
    """Return whether bytes are valid UTF-8, allowing a truncated last character."""
    try:
        codecs.getincrementaldecoder("utf-8")().decode(sample)
    except UnicodeDecodeError:
        return False
    return True


def is_binary(text: str) -> bool:
    """Return whether decoded text is really binary data, or EBCDIC that was not recognized.

    The signs are many control characters, or @ (an EBCDIC blank) in place of blanks.
    """
    sample = text[:_SAMPLE]
    if len(_CONTROLS.findall(sample)) > len(sample) / 20:
        return True
    return " " not in sample and sample.count("@") > len(sample) / 20


def detect_compression(text: str) -> str:
    """Name the compression of a file decoded as Latin-1 or by `decode`; '' = none is known."""
    for mark, by in _COMPRESSION_MARKS.items():
        if text.startswith((mark, mark.translate(_WINDOWS))):
            return by
    return ""


def encoding_from_bom(data: bytes) -> str | None:
    """Return the UTF-16 or UTF-32 codec that a byte order mark indicates, or None."""
    return next((x for x in _WIDE if data.startswith("\ufeff".encode(x))), None)


def encoding_from_content(data: bytes) -> str | None:
    """Recognize UTF-16 or EBCDIC from a file's first bytes; None if it is neither."""
    even, odd = data[:_SAMPLE:2], data[1:_SAMPLE:2]
    if odd.count(0) > _MIN_ZERO_SHARE * len(odd) and even.count(0) == 0:
        return "utf-16-le"
    if even.count(0) > _MIN_ZERO_SHARE * len(even) and odd.count(0) == 0:
        return "utf-16-be"
    return detect_ebcdic_page(data)


def _detect_and_decode(data: bytes) -> str:
    """Decode bytes of unknown encoding, which may change within the file."""
    encoding = (
        None
        if data.startswith(codecs.BOM_UTF8)
        else encoding_from_bom(data) or encoding_from_content(data)
    )
    if encoding and encoding not in _UTF16_END:
        return _decode_as(data, encoding)
    if not encoding_from_bom(data) and b"\0" not in data[:4] and _is_utf8_prefix(data[:4]):
        encoding = None  # Mostly UTF-16 perhaps, but it begins with 8-bit text.
    if not encoding and b"\0" not in data and b"\xff" not in data:  # No part can be UTF-16.
        return _decode_8bit(data)
    return "".join(_decode_segments(data, encoding))


def _decode_segments(data: bytes, codec: str | None) -> Iterator[str]:
    """Yield the decoded parts of mixed UTF-16 and 8-bit text. `codec` is the first's, or None."""
    start = 0
    while start < len(data):
        if codec:
            end, following = _end_of_utf16(data, start, codec)
            yield data[start:end].decode(codec, "replace")
        else:
            end, following = _start_of_utf16(data, start)
            yield _decode_8bit(data[start:end])
        start, codec = end, following


def _start_of_utf16(data: bytes, start: int) -> tuple[int, str | None]:
    """Find where 8-bit text changes to UTF-16, and the byte order."""
    run = _UTF16_RUN.search(data, start)
    if run is None:
        return len(data), None
    if run[1]:
        return run.start(1), _UTF16_MARKS[run[1]]
    return _utf16_start_near(data, start, run.start())


def _utf16_start_near(data: bytes, start: int, zero: int) -> tuple[int, str]:
    """Find the start and byte order of the UTF-16 whose first zero byte is at `zero`."""
    for at in (zero - 3, zero - 2):
        if at >= start and (codec := _UTF16_MARKS.get(data[at : at + 2])):
            return at, codec
    if zero == start or data[zero - 1 : zero] == b"\n":
        return zero, "utf-16-be"
    return zero - 1, "utf-16-le"


def _end_of_utf16(data: bytes, start: int, codec: str) -> tuple[int, str | None]:
    """Find where UTF-16 ends, and what follows: the other byte order, or None for 8-bit text."""
    for run in _UTF16_END[codec].finditer(data, start + 2):
        at = run.start() + (run.start() - start) % 2
        if _UTF16_MARKS.get(data[at : at + 2], codec) != codec:
            return at, _UTF16_MARKS[data[at : at + 2]]
        stop = run.end()
        if marked_line := _UTF16_RUN.search(data, at, stop):
            stop = marked_line.start(1)
        elif stop < len(data):
            stop = _utf16_start_near(data, at, stop)[0]
        # Chinese or Japanese in UTF-16 has no zero bytes either, but its line feed has one.
        is_wide_line_end = data[stop : stop + 1] == b"\0" and (stop - start) % 2
        ends_line = data[stop - 1 : stop] == b"\n" and not (is_wide_line_end and "le" in codec)
        part = data[at:stop]
        starts_line = data[at - 2 : at].decode(codec, "replace") in "\n\ufeff"
        is_utf8 = starts_line and (ends_line or stop == len(data)) and _is_utf8_prefix(part)
        if _NARROW_TEXT.fullmatch(part) and (is_utf8 or (ends_line and _WORD.search(part))):
            return at, None
    return len(data), None


def _decode_8bit(data: bytes) -> str:
    """Decode UTF-8, and the lines that are not valid UTF-8 as Windows-1252."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        lines = data.splitlines(keepends=True) if _MULTIBYTE.search(data) else [data]
    if len(lines) > 1:
        return "".join(map(_decode_8bit, lines))
    if data.startswith(codecs.BOM_UTF8):
        return data.decode(errors="replace")
    return data.decode("latin-1").translate(_WINDOWS)


def _decode_as(data: bytes, encoding: str) -> str:
    """Decode with a named encoding, and convert EBCDIC line ends or records to lines."""
    name = encoding.lower().replace("_", "-")
    page = re.sub(r"^(?:ibm|cp)-?(?=\d)", "cp", name)
    page = {"ebcdic": "cp037", "cp37": "cp037", "cp1047": "cp037"}.get(page, page)
    try:
        is_ebcdic = "A".encode(page) == b"\xc1"
        text = data.decode(page, errors="replace")
    except (LookupError, UnicodeError) as error:
        reason = (
            f"unknown encoding '{encoding}'; use a Python encoding name, or ebcdic, cp037, cp1047 "
            "or cp500"
        )
        raise IngestError(reason) from error
    if not is_ebcdic:
        return text
    if name.endswith("1047"):
        text = text.translate(_CP037_TO_CP1047)
    text = text.replace("\r\x85", "\n").replace("\x85", "\n")
    return text if "\n" in text else _split_fixed_records(text)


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
