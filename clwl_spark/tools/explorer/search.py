"""Find anything that a user may have in hand: a name, a host, a code or a message's ID."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import pyarrow.compute as pc

from clwl_spark.errors import UsageError
from clwl_spark.lakehouse.context import Context
from clwl_spark.mq.evidence import catalog
from clwl_spark.mq.syntax import conname_addresses
from clwl_spark.mq.vocabulary import ObjectType
from clwl_spark.rows import Row
from clwl_spark.tables import MESSAGE_CHANNELS, MESSAGES, QUEUES, TOPICS
from clwl_spark.tables import columns as c
from clwl_spark.tools.explorer.objects import snapshot_inventory
from clwl_spark.tools.report.estate import Document, Inventory
from clwl_spark.tools.report.traffic import busiest_puts
from clwl_spark.tools.where.own_values import kept_spellings, puts_with_value
from clwl_spark.tools.where.where import parse_message_identifier

_MAX_MATCHES: Final = 20
_KINDS: Final = (c.QMGR, c.QUEUE, c.TOPIC, c.CLUSTER, c.CHANNEL, "host", "code", "message")
_LOG_ID: Final = re.compile(r"(AMQ\d{4}|CSQ[A-Z0-9]\d{3})[A-Z]?")


@dataclass(frozen=True)
class Matches(Document):
    """Names that contain a text, best match first, each with its kind."""

    matches: list[Row]


def search(context: Context, text: str, snapshot: str | None = None, kind: str = "") -> Matches:
    """Find MQ objects, host names, MQ codes and message IDs that contain a text, ignoring case.

    With `kind`, only matches of that kind are returned.
    """
    objects = snapshot_inventory(context, snapshot)
    upper = text.upper()
    rows = (*_searchable_names(context, objects), *_searchable_codes(upper))
    matches = [row for row in rows if kind in ("", row["kind"]) and upper in row["name"].upper()]
    # Searching the stored messages for a value is slow, so it is skipped if the text matches a
    # name. The page then asks for the kind `message` separately.
    has_name = any(row["kind"] != "code" for row in matches)
    if kind in ("", "message"):
        messages = _message_names(context, objects, text, reads_puts=not has_name)
        matches += [{"kind": "message", "name": name} for name in messages]
    matches.sort(key=lambda row: _rank_match(row, upper))
    return Matches(matches[:_MAX_MATCHES])


def _rank_match(row: Row, upper: str) -> tuple[object, ...]:
    """Sort exact matches first, then objects before hosts and codes, then matches at the start."""
    name = row["name"].upper()
    is_host_or_code = row["kind"] in ("host", "code")
    # A code's entry has its number and its name, and either one is an exact match.
    is_exact = upper == name or (is_host_or_code and upper in name.split())
    is_prefix = name.startswith(upper)
    return not is_exact, is_host_or_code, not is_prefix, _KINDS.index(row["kind"]), row["name"]


def _searchable_codes(upper: str) -> list[Row]:
    """Return search entries for the reason codes and log message IDs that clwl knows.

    `upper` is the search text in capitals. If it has the form of a log message's ID, it is the only
    entry.
    """
    # Logs show AMQ9202E, but the catalog omits the last letter, so a search in it would not match.
    codes = [upper] if _LOG_ID.fullmatch(upper) else catalog.searchable_codes().values()
    return [{"kind": "code", "name": code} for code in codes]


def _searchable_names(context: Context, objects: Inventory) -> Iterator[Row]:
    puts = busiest_puts(context)
    published = [put[c.OBJECT_NAME] for put in puts if put[c.OBJECT_TYPE] == ObjectType.TOPIC]
    # `receivers` is keyed by queue manager, and `members` by cluster.
    names_by_kind = {
        c.QMGR: objects.receivers,
        c.QUEUE: pc.unique(objects.table(QUEUES)[c.QUEUE]).to_pylist(),
        c.TOPIC: {*objects.table(TOPICS)[c.TOPICSTR].to_pylist(), *published},
        c.CLUSTER: objects.members,
    }
    for kind, names in names_by_kind.items():
        yield from ({"kind": kind, "name": name} for name in names if name)
    others = objects.table(MESSAGE_CHANNELS).select([c.CHANNEL, c.QMGR, c.CONNAME]).to_pylist()
    receivers = objects.all_receivers
    owners = {row[c.CHANNEL]: row[c.QMGR] for row in (*others, *receivers) if row[c.CHANNEL]}
    yield from ({"kind": c.CHANNEL, "name": name, c.QMGR: qmgr} for name, qmgr in owners.items())
    yield from _searchable_hosts(receivers, others)


def _searchable_hosts(receivers: list[Row], other_channels: list[Row]) -> Iterator[Row]:
    # A CLUSRCVR gives its own queue manager's address. Other channels give their partner's.
    hosts = dict.fromkeys(
        (address, c.QMGR, receiver[c.QMGR])
        for receiver in receivers
        for address in conname_addresses(receiver.get(c.CONNAME))
    )
    known = {address for address, _, _ in hosts}
    hosts |= dict.fromkeys(
        (address, c.CHANNEL, channel[c.CHANNEL])
        for channel in other_channels
        for address in conname_addresses(channel.get(c.CONNAME))
        if address not in known
    )
    for address, column, owner in hosts:
        yield {"kind": "host", "name": address, column: owner}


def _message_names(
    context: Context, objects: Inventory, text: str, *, reads_puts: bool
) -> list[str]:
    """Return the spellings of a search text that identify a message.

    The text does if it has the form of a MsgId, or of QM:PUT_SEQ with a known queue manager. With
    `reads_puts`, it is also looked for among the stored messages' IDs and kept values.
    """
    try:
        # The 0 is the time at which to locate the message, which does not matter here.
        message = parse_message_identifier(text, 0)
    except UsageError:
        return []
    if message.is_exact and message.qmgr in (None, *objects.receivers):
        return [text]
    lake = context.for_all_time().lake
    if not (reads_puts and lake.exists(MESSAGES.name)):
        return []
    if not puts_with_value(lake, message.text).isEmpty():
        return [text]
    return kept_spellings(lake, message.text, _MAX_MATCHES)


@dataclass(frozen=True)
class CodeMeaning(Document):
    """What a code means in general. `reason` is None for the ID of a log message."""

    title: str
    meaning: str
    fix: str
    reason: int | None = None


def explain_code(name: str) -> CodeMeaning:
    """Look up a reason code by its number or name, or the ID of a log message.

    Raises:
        UsageError: the name is neither.
    """
    word = name.strip().upper().partition(" ")[0]
    # The catalog's texts are templates. No object is known here, so placeholders stand for the
    # names.
    names = {key: f"<{key}>" for key in (c.CHANNEL, c.QUEUE, "name")}
    if not _LOG_ID.fullmatch(word):
        reason = catalog.reason_code(catalog.parse_reason(word))
        meaning = reason.meaning or "clwl does not interpret this reason code"
        title = f"{reason.code} {reason.name}".strip()
        text = meaning[0].upper() + meaning[1:]
        return CodeMeaning(title, f"{text}.", catalog.fill_template(reason.fix, names), reason.code)
    known = catalog.message_meaning(word)
    if not known or known is catalog.UNKNOWN or not known.summary:
        text = "clwl does not report this message as a cause."
        return CodeMeaning(word, text, catalog.fill_template(catalog.UNKNOWN.fix, {"id": word}))
    # Some fixes come from the reason code in the entry.
    names["remedy"] = "Look up the reason code in the log entry."
    return CodeMeaning(
        word, catalog.fill_template(known.summary, names), catalog.fill_template(known.fix, names)
    )
