"""The bytes by which a lake recognizes a file."""

from clwl_spark.lakehouse.load.records.parts import (
    HEAD_BYTES,
    convert_to_utf8,
    utf16_from_zero_bytes,
)
from clwl_spark.lakehouse.load.tabular.formats import is_text
from clwl_spark.mq.text.encoding import is_ebcdic
from clwl_spark.mq.traffic.read import Bytes, has_mq_records


def identifying_bytes(data: Bytes, encoding: str | None) -> tuple[Bytes, bool]:
    """Return the bytes to hash for recognizing a file, and whether it has MQ's own records.

    MQ's records are traces, events and statistics, and are always converted to UTF-8 first. Other
    text is converted only if it looks like UTF-16, or if `encoding` says that it is EBCDIC.
    """
    head = data[:HEAD_BYTES]
    has_records = is_text(head) and has_mq_records(_head_as_utf8(data, encoding))
    # Lakes store these hashes, so this condition must not change, or loaded files would seem new.
    # `utf16_from_zero_bytes` also detects most UTF-16 that has a byte order mark.
    is_unlike_ascii = utf16_from_zero_bytes(head) or is_ebcdic(head, encoding)
    is_converted = has_records or (is_text(head) and is_unlike_ascii)
    return (convert_to_utf8(data, encoding) if is_converted else data), has_records


def _head_as_utf8(data: Bytes, encoding: str | None) -> bytes:
    # A character takes up to four bytes before the conversion.
    return convert_to_utf8(data[: 4 * HEAD_BYTES], encoding)[:HEAD_BYTES]
