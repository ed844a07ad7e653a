"""The bytes by which a lake recognizes a file."""

from clwl_spark.mq.traffic.read import Bytes, has_mq_records
from clwl_spark.text.encoding import encoding_from_content
from clwl_spark.traffic.records.parts import HEAD_BYTES, convert_to_utf8
from clwl_spark.traffic.tabular.formats import is_text


def identifying_bytes(data: Bytes) -> tuple[Bytes, bool]:
    """Return the bytes to hash for recognizing a file, and whether it has MQ's own records.

    MQ's records are traces, events and statistics, and are always converted to UTF-8 first. Other
    text is converted only if its first bytes look like UTF-16 or EBCDIC.
    """
    head = data[:HEAD_BYTES]
    has_records = is_text(head) and has_mq_records(_head_as_utf8(data))
    # Lakes store these hashes, so this condition must not change, or loaded files would seem new.
    # `encoding_from_content` also detects most UTF-16 that has a byte order mark.
    is_converted = has_records or (is_text(head) and encoding_from_content(head))
    return (convert_to_utf8(data) if is_converted else data), has_records


def _head_as_utf8(data: Bytes) -> bytes:
    # A character takes up to four bytes before the conversion.
    return convert_to_utf8(data[: 4 * HEAD_BYTES])[:HEAD_BYTES]
