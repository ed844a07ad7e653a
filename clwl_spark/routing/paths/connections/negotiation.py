"""Check the attributes on which the two ends of a channel must agree: SSLCIPH and SEQWRAP."""

import re
from collections.abc import Iterator
from typing import Final

from clwl_spark.mq import commands
from clwl_spark.routing.paths.connections.pairs import ChannelPair, alter_channel
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.routing.paths.network import Network
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c

_TLS_13: Final = re.compile(r"ANY_TLS13.*|TLS_(AES|CHACHA20)_.*")
_DEFAULT_SEQWRAP: Final = "999999999"
_EndValues = tuple[str | None, str | None]
"""An attribute's values at the sending and the receiving end; None = not captured."""


def check_cipher(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SSLCIPH, or a warning if a new one may fail."""
    sending, receiving = _ciphers(ends)
    if sending is not None and receiving is not None and _ciphers_conflict(sending, receiving):
        at_sender = f"{commands.parameter('SSLCIPH', sending)} on {ends.sender[c.QMGR]}"
        at_receiver = f"{commands.parameter('SSLCIPH', receiving)} on {ends.receiver[c.QMGR]}"
        text = f"channel {ends.connection.channel} has {at_sender}, but {at_receiver}"
        # Never advise turning TLS off.
        if receiving:
            fix = alter_channel(ends.sender, SSLCIPH=receiving)
        else:
            fix = alter_channel(ends.receiver, SSLCIPH=sending)
        yield ends.obstacle(ChannelAnswer.NO, "SSLCIPH", text, fix, ends.sender)
    elif ends.old:
        yield from _changed_cipher_doubts(ends.old, ends)


def _ciphers(ends: ChannelPair) -> _EndValues:
    return ends.network.cipher(ends.sender), ends.network.cipher(ends.receiver)


def _ciphers_conflict(one: str, other: str) -> bool:
    if one == other:
        return False
    if not one or not other:
        return True  # Only one end uses TLS.
    # z/OS also accepts a CipherSpec's number, and ANY negotiates whatever the other end has.
    if any(
        cipher in ("ANY", "ANY_TLS12_OR_HIGHER") or "_" not in cipher for cipher in (one, other)
    ):
        return False
    is_same_protocol = bool(_TLS_13.fullmatch(one)) == bool(_TLS_13.fullmatch(other))
    has_alias = one.startswith("ANY") or other.startswith("ANY")
    return not (is_same_protocol and has_alias)


def _changed_cipher_doubts(old: ChannelPair, new: ChannelPair) -> Iterator[Obstacle]:
    ciphers = _ciphers(new)
    sending, receiving = ciphers
    receiver_negotiates = None not in ciphers and str(receiving).startswith("ANY")
    ends_agree = sending == receiving or receiver_negotiates
    for end, before, after in zip((new.sender, new.receiver), _ciphers(old), ciphers, strict=True):
        if before is None or after is None or after == before:
            continue
        qmgr = end[c.QMGR]
        setting = commands.parameter("SSLCIPH", after)
        text = f"channel {new.connection.channel} on {qmgr} now has {setting}"
        if not ends_agree:
            yield new.unconfirmed("SSLCIPH", f"{text}, which its other end may not accept", end)
        elif after and not _has_certificate(old.network, qmgr, after):
            text += f", and nothing shows that {qmgr} has a certificate for it"
            yield new.unconfirmed("SSLCIPH", text, end)


def _has_certificate(network: Network, qmgr: str, cipher: str) -> bool:
    needs_ecdsa_key = "ECDSA" in cipher
    for name in network.definitions(qmgr, "channel"):
        used = network.cipher(network.channel(qmgr, name))
        if used and (not needs_ecdsa_key or "ECDSA" in used):
            return True
    return False


def check_seqwrap(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if a channel's ends disagree on SEQWRAP, or a warning if a new one may."""
    sending, receiving = _seqwraps(ends)
    if sending and receiving and sending.lstrip("0") != receiving.lstrip("0"):
        text = (
            f"channel {ends.connection.channel} has SEQWRAP({sending}) on {ends.sender[c.QMGR]}, "
            f"but SEQWRAP({receiving}) on {ends.receiver[c.QMGR]}"
        )
        # Alter the sender, unless it has MQ's default.
        if sending == _DEFAULT_SEQWRAP:
            at_fault = ends.receiver
            fix = alter_channel(at_fault, SEQWRAP=sending)
        else:
            at_fault = ends.sender
            fix = alter_channel(at_fault, SEQWRAP=receiving)
        yield ends.obstacle(ChannelAnswer.NO, "SEQWRAP", text, fix, at_fault)
    elif ends.old and sending != receiving:
        definitions = (ends.sender, ends.receiver)
        for end, old, new in zip(definitions, _seqwraps(ends.old), _seqwraps(ends), strict=True):
            if old and new and old != new:
                text = f"channel {ends.connection.channel} on {end[c.QMGR]} now has SEQWRAP({new})"
                yield ends.unconfirmed("SEQWRAP", f"{text}, which its other end must match", end)


def _seqwraps(ends: ChannelPair) -> _EndValues:
    def seqwrap(end: Row) -> str | None:
        qmgr = end.get(c.QMGR, "")
        channel = end.get(c.CHANNEL, "")
        return ends.network.attribute(qmgr, "channel", channel, "SEQWRAP", _DEFAULT_SEQWRAP)

    return seqwrap(ends.sender), seqwrap(ends.receiver)
