"""Parse the puts among IBM MQ's spans, from the OpenTelemetry Collector's OTLP/JSON.

Bodies, users and connection names are ignored.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from clwl_spark.mq.text.matches import first_word
from clwl_spark.mq.text.parsers import json_object, json_objects
from clwl_spark.mq.traffic.records import (
    CHANNEL_PROGRAM,
    REPLY_TYPES,
    Document,
    Record,
    RecordError,
    hash_to_open_id,
    text_field,
    with_errors,
)
from clwl_spark.mq.vocabulary import REASON_TEXTS, Bind

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_PUTS: Final = frozenset({"MQPUT", "MQPUT1"})
_MQ: Final = "messaging.ibmmq."
_CALL: Final = re.compile(r"MQ[A-Z]+1?")
_CORRELATION_ID: Final = "messaging.message.conversation.id"
_NO_PUT_TIME: Final = (
    "the OpenTelemetry span of a put has no valid startTimeUnixNano, so the put time is unknown"
)
_DYNAMIC: Final = re.compile(r"(?:AMQ|CSQ)\..*[0-9A-F]{16}")
_CODES: Final = {name: code for code, name in REASON_TEXTS.items()}


def is_otlp_spans(document: Document) -> bool:
    return isinstance(document.get("resourceSpans"), list)


def span_records(document: Document) -> Iterator[Record | RecordError]:
    """Yield the message and observed route rows, or an error, for each OpenTelemetry MQPUT span."""
    for resource, span in otlp_items(document, "Spans"):
        yield from with_errors(_put_records(span, resource.get("service.name")))


def _put_records(span: Document, qmgr: object) -> Iterator[Record]:
    """Yield an MQPUT span's `observed_routes` row, after a `messages` row if the put succeeded.

    `qmgr` is the span's service.name, which MQ sets to the queue manager's name. Other spans give
    no rows.
    """
    fields = otlp_attributes(span)
    call = _call(span, fields)
    if call not in _PUTS:
        return
    name = text_field(fields, "messaging.destination.name")
    if not isinstance(qmgr, str) or not qmgr or not name:
        raise RecordError(
            "the OpenTelemetry span of a put is missing service.name or "
            "messaging.destination.name, so its queue manager or queue is unknown"
        )
    route = _Route(
        _inbound_channel(fields),
        text_field(fields, f"{_MQ}destination.resolved_name") or None,
        text_field(fields, f"{_MQ}destination.resolved_qmgr_name") or None,
        text_field(fields, f"{_MQ}destination.transmission_queue") or None,
    )
    client = fields.get("messaging.client.id")
    # On a transmission queue, the message is wrapped in another one with its own MsgId.
    original_id = fields.get(f"{_MQ}message.original_message_id") if route.xmitq else None
    put = {
        "qmgr": qmgr,
        "object_type": "TOPIC" if fields.get("messaging.destination.type") == "topic" else "QUEUE",
        "object_name": name,
        "object_qmgr": _object_qmgr(fields, route, qmgr, name),
        # MQPUT1 never binds to a destination. For an MQPUT, the open options are not known.
        "bind": Bind.NOT_FIXED.value if call == "MQPUT1" else None,
        # A span has no handle, so each object of a connection counts as one.
        "open_id": hash_to_open_id(qmgr, client, name) if client and call == "MQPUT" else None,
        "inbound_channel": route.inbound_channel,
        "application": _application(fields, route),
        "put_time": otlp_time(span, "startTimeUnixNano", _NO_PUT_TIME),
        "message_id": _parse_message_id(original_id or fields.get("messaging.message.id")),
    }
    reason = _parse_reason(fields.get(f"{_MQ}application.reason_code"))
    if reason == 0:
        yield Record("messages", put | _message_columns(span, fields, route))
    observed = {
        "reason": reason,
        "resolved_object": route.resolved_object,
        "dest_qmgr": route.dest_qmgr,
        "xmitq": route.xmitq,
    }
    yield Record("observed_routes", put | observed)


class _Route(NamedTuple):
    """The channel over which a put's message came, and where MQ sent it. None = not stated."""

    inbound_channel: str | None
    resolved_object: str | None
    dest_qmgr: str | None
    xmitq: str | None


def _object_qmgr(fields: Document, route: _Route, qmgr: str, name: str) -> str:
    """Infer the ObjectQMgrName of a put, which no span shows; '' if it probably had none.

    The put is to the queue `name` on `qmgr`. A reply must have named a queue manager, and so must a
    channel's put to a local queue. For those, the resolved queue manager is returned, unless the
    queue resolved to another name, as an alias does.
    """
    is_channel_delivery = route.inbound_channel is not None and route.dest_qmgr == qmgr
    # A report, or a put to a temporary or dynamic queue, is addressed to a ReplyToQMgr too.
    is_reply = (
        str(fields.get(f"{_MQ}message.type")) in REPLY_TYPES
        or fields.get("messaging.destination.temporary") is True
        or _DYNAMIC.fullmatch(name)
    )
    if (is_channel_delivery or is_reply) and route.resolved_object in (name, None):
        return route.dest_qmgr or ""
    return ""


def _application(fields: Document, route: _Route) -> str | None:
    """Return the program that put a message originally, or None if the span does not show it."""
    if route.inbound_channel is None:
        return text_field(fields, f"{_MQ}application.name") or None
    # A channel made this put. If it forwards the message to a transmission queue, PutApplName is
    # the queue manager's name. Otherwise it is still that of the original program.
    if route.xmitq:
        return None
    return text_field(fields, f"{_MQ}message.put_appl_name") or None


def _message_columns(span: Document, fields: Document, route: _Route) -> Document:
    """Return the columns for a successful put that are in `messages` but not `observed_routes`."""
    length = fields.get("messaging.message.body.size")
    trace = text_field(span, "traceId") or None
    return {
        "persistent": fields.get(f"{_MQ}message.persistent"),
        "msg_length": length if isinstance(length, int) else None,
        "recorded_qmgr": route.dest_qmgr,
        "recorded_object": route.resolved_object,
        "recorded_xmitq": route.xmitq,
        # This links the spans of one message on different queue managers.
        "recorded_context": trace and _context(trace, fields, is_wrapped=bool(route.xmitq)),
    }


def _call(span: Document, fields: Document) -> str:
    """Return the MQI call that a span records, such as "MQPUT", or '' if it names none.

    The call is the first word of an operation attribute, or of the span's name. Raise `RecordError`
    for a span of MQ that may be a put but names no call, so that it is not skipped silently.
    """
    operation_name = text_field(fields, "messaging.operation.name")
    operation = text_field(fields, "messaging.operation")
    for name in (operation_name, operation, text_field(span, "name")):
        word = first_word(name).upper()
        if _CALL.fullmatch(word):
            return word
    if not operation_name and _may_be_mq_put(fields):
        raise RecordError(
            "the OpenTelemetry span has no messaging.operation.name, and its name does not start "
            "with an MQI call, so it is not known whether it is a put"
        )
    return ""


def _may_be_mq_put(fields: Document) -> bool:
    """Return whether a span is from MQ, and states no other operation than a send."""
    keys = ("messaging.operation.name", "messaging.operation", "messaging.operation.type")
    operations = {str(fields[key]).lower() for key in keys if fields.get(key)}
    is_mq = fields.get("messaging.system") == "ibmmq" or any(key.startswith(_MQ) for key in fields)
    return is_mq and operations <= {"send", "publish"}


def _context(trace: str, fields: Document, *, is_wrapped: bool) -> str:
    """Return a key that all spans of one message share, but its reply does not.

    A reply can be in the same trace, so the key adds the message type and the CorrelId to the trace
    ID. `is_wrapped` means that the message is on a transmission queue, where the original CorrelId
    is in another field.
    """
    key = f"{_MQ}message.original_conversation_id" if is_wrapped else _CORRELATION_ID
    correlation = text_field(fields, key).lower()
    context = f"{trace}/{fields.get(f'{_MQ}message.type', '')}"
    # A CorrelId of zeros means that the message has none.
    return f"{context}/{correlation}" if correlation.strip("0") else context


def _inbound_channel(fields: Document) -> str | None:
    """Return the name of the receiving channel that made a put, or None if no channel did.

    The name is '' if the span omits it. On z/OS, the channel initiator (CHINIT) also puts on behalf
    of clients, but those spans have the client's application name.
    """
    kind, program, description, channel = (
        text_field(fields, f"{_MQ}application.{suffix}")
        for suffix in ("type", "name", "description", "channel_name")
    )
    is_initiator_itself = (
        not program or program.endswith("CHIN") or description.endswith("Channel Initiator")
    )
    is_channel = (kind == "CHINIT" and is_initiator_itself) or CHANNEL_PROGRAM.search(program)
    return channel if is_channel else None


def otlp_attributes(owner: object) -> dict[str, Any]:
    """Return an OTLP object's attributes by key, unwrapped from their {type: value} form."""
    by_key: dict[str, Any] = {}
    for pair in json_objects(json_object(owner).get("attributes")):
        value = pair.get("value")
        if isinstance(value, dict) and len(value) == 1:
            ((kind, content),) = value.items()
            if kind == "intValue":
                with suppress(ValueError):
                    content = int(str(content))
            by_key[str(pair.get("key"))] = content
    return by_key


def otlp_items(document: Document, signal: str) -> Iterator[tuple[Document, Document]]:
    """Yield each of a batch's "Spans" or "Metrics", after the attributes of its resource."""
    for resource in json_objects(document[f"resource{signal}"]):
        attributes = otlp_attributes(resource.get("resource"))
        for scope in json_objects(resource.get(f"scope{signal}")):
            for item in json_objects(scope.get(signal.lower())):
                yield attributes, item


def otlp_time(owner: Document, field: str, problem: str) -> datetime:
    """Read an OpenTelemetry timestamp in nanoseconds; raise `RecordError(problem)` if invalid."""
    try:
        return EPOCH + timedelta(microseconds=int(str(owner.get(field))) // 1_000)
    except (ValueError, OverflowError) as error:
        raise RecordError(problem) from error


def _parse_message_id(value: object) -> bytes | None:
    """Decode an OpenTelemetry span's hexadecimal MsgId; None if absent. Raise if it is invalid.

    An ID of zeros counts as absent.
    """
    try:
        return bytes.fromhex(value) if isinstance(value, str) and value.strip("0") else None
    except ValueError as error:
        raise RecordError(
            f"{value!r} is not a valid message ID: an OpenTelemetry span must give it in "
            "hexadecimal"
        ) from error


def _parse_reason(value: object) -> int:
    """Convert an OpenTelemetry span's MQRC to its number, 0 for none; raise if it is unknown."""
    if value in (None, "MQRC_NONE"):
        return 0
    if isinstance(value, str) and value in _CODES:
        return _CODES[value]
    if isinstance(value, int):
        return value
    raise RecordError(f"the OpenTelemetry span has the unknown MQ reason code {value!r}")
