"""Parse the text of an assertion, with `grammar.lark`."""

import re
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any, Final, Literal

from lark import Lark, Token, Transformer
from lark.exceptions import UnexpectedCharacters, UnexpectedToken
from pydantic import TypeAdapter, ValidationError

from clwl_spark.analyses.assertions import model as m
from clwl_spark.analyses.assertions.model import KEYWORDS, Statement
from clwl_spark.errors import InputError, UsageError, did_you_mean
from clwl_spark.mq import jms
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, REASON_TEXTS, ObjectType

# MERGED building:
# What the grammar's rules make: values, checked against what MQ allows.


Made = tuple[m.Fact, bool]
"""A fact, and whether `never` is written before it."""

_OBJECT: Final = TypeAdapter[str](m.ObjectName)
_CHANNEL: Final = TypeAdapter[str](m.ChannelName)
_TOPIC: Final = TypeAdapter[str](m.TopicString)
_FIGURE: Final = TypeAdapter[str](m.ShareFigure)
_CHARACTERS: Final = "characters (letters, digits, '.', '_', '/' and '%')"


class OutOfRangeError(InputError):
    """A value that MQ does not have.

    Attributes:
        offset: position in the text, from 0.
        expected: what may stand there.
    """

    def __init__(self, token: Token, expected: str) -> None:
        """Keep the place."""
        self.offset = token.start_pos or 0
        self.expected = expected
        super().__init__(f"expected {expected}, found {token}")


class ToValues(Transformer[Token, m.Statement]):
    """Build the values while parsing; an optional part that is not there comes as None."""

    def start(self, parts: Sequence[Any]) -> m.Statement:
        """A fact, perhaps with `not` before it and conditions behind."""
        negation, (fact, is_never), conditions = parts
        is_negated = (negation is not None) != is_never
        return m.Statement(fact=fact, is_negated=is_negated, conditions=conditions or ())

    def share(self, parts: Sequence[Any]) -> Made:
        """`share(...) <= 40%`."""
        request, (to, over), comparison, token = parts
        figure = re.sub(r"\s", "", token)
        try:
            _FIGURE.validate_python(figure)
        except ValidationError:
            meant = f"; perhaps {figure}%" if figure.isdigit() else ""
            raise OutOfRangeError(token, f"a share of at most 1 (100%){meant}") from None
        sign = m.Comparison(comparison)
        return m.ShareFact(request=request, to=to, over=over, comparison=sign, figure=figure), False

    def destinations(self, parts: Sequence[Any]) -> Made:
        """`destinations(...) >= 2`."""
        request, sign, count = parts
        return _count("destinations", request, sign, count), False

    def hops(self, parts: Sequence[Any]) -> Made:
        """`hops(...) <= 1`."""
        request, sign, count = parts
        return _count("hops", request, sign, count), False

    def reason(self, parts: Sequence[Any]) -> Made:
        """`reason(...) = 2085`, or by the reason's name."""
        request, comparison, token = parts
        codes = {text: code for code, text in REASON_TEXTS.items()}
        code = int(token) if token.isdigit() else codes.get(token.upper())
        if code not in REASON_TEXTS:
            known = [str(x) for x in REASON_TEXTS] if token.isdigit() else list(codes)
            expected = f"a reason code that clwl can predict ({did_you_mean(token.upper(), known)})"
            raise OutOfRangeError(token, expected)
        sign: m.Equality = m.Comparison.EQUAL if comparison == "=" else m.Comparison.UNEQUAL
        return m.ReasonIs(request=request, comparison=sign, reason=code), False

    def reachable(self, parts: Sequence[Any]) -> Made:
        """`reachable(...)`."""
        request, reply_to = parts
        return m.ReachableFact(request=request.model_copy(update={"reply_to": reply_to})), False

    def reply_to(self, parts: Sequence[Any]) -> tuple[str, str]:
        """`reply to ANSWERS at QM1`."""
        return self.qmgr(parts), parts[1] or ""

    def consumed(self, parts: Sequence[Any]) -> Made:
        """`consumed(...)`."""
        return m.ConsumedFact(request=parts[0]), False

    def crosses(self, parts: Sequence[Any]) -> Made:
        """`never crosses cluster K (...)`."""
        never, cluster, request = parts
        return m.CrossesFact(request=request, cluster=cluster), never is not None

    def goes_to(self, parts: Sequence[Any]) -> Made:
        """`never goes to queue manager QM (...)`."""
        never, qmgr, request = parts
        return m.GoesToFact(request=request, qmgr=qmgr), never is not None

    def separate(self, parts: Sequence[Any]) -> Made:
        """`separate(A from QM1, B from QM1)`."""
        request, other = parts
        return m.SeparateFact(request=request, other=other), False

    def to_qmgr(self, parts: Sequence[Any]) -> tuple[str, str | None]:
        """`to QM1 over TO.QM1`."""
        to, over = parts
        return to, over

    def over_channel(self, parts: Sequence[Any]) -> tuple[None, str]:
        """`over TO.QM1`."""
        return None, parts[0]

    def queue_request(self, parts: Sequence[Any]) -> m.PutClause:
        """`ORDERS at QM9 from APP1`."""
        token, at, sender = parts
        try:
            name, at, kind = jms.destination(token, at or "")
        except UsageError:
            raise OutOfRangeError(token, "'queue://QMGR/QUEUE' without `at`") from None
        if kind == ObjectType.TOPIC:
            return self.topic_request([self.topic([token.update(value=name)]), sender])
        name, at = (
            self.qmgr([token.update(value=name)]),
            at and self.qmgr([token.update(value=at)]),
        )
        return m.PutClause(object_name=name, object_qmgr=at, sender=sender)

    def topic_request(self, parts: Sequence[Any]) -> m.PutClause:
        """`topic 'a/b' from APP1`."""
        topic, sender = parts
        return m.PutClause(object_name=topic, sender=sender, is_topic=True)

    def when(self, parts: Sequence[Any]) -> tuple[m.Condition, ...]:
        """`when A and B`."""
        return tuple(parts)

    def qmgr_down(self, parts: Sequence[Any]) -> m.Condition:
        """`QM2 down`."""
        return m.DownClause(qmgr=parts[0])

    def channel_stopped(self, parts: Sequence[Any]) -> m.Condition:
        """`channel C to QM1 on QM2 stopped`."""
        channel, to, on = parts
        return m.ChannelStopped(channel=channel, to=to, on=on)

    def cluster_down(self, parts: Sequence[Any]) -> m.Condition:
        """`cluster K down`."""
        return m.ClusterDown(cluster=parts[0])

    def any_down(self, parts: Sequence[Any]) -> m.Condition:
        """`any channel down`."""
        return m.AnyDown(kind=parts[0])

    def any_channel(self, _: Sequence[Any]) -> str:
        """`any channel`."""
        return "channel"

    def any_qmgr(self, _: Sequence[Any]) -> str:
        """`any queue manager`."""
        return "queue manager"

    def any_cluster(self, _: Sequence[Any]) -> str:
        """`any cluster`."""
        return "cluster"

    def qmgr(self, parts: Sequence[Any]) -> str:
        """Name of a queue manager, queue or cluster."""
        return _named(_OBJECT, parts[0], f"a name of at most {NAME_LENGTH} {_CHARACTERS}")

    cluster = qmgr

    def channel(self, parts: Sequence[Any]) -> str:
        """Name of a channel."""
        return _named(_CHANNEL, parts[0], f"a name of at most {CHANNEL_NAME_LENGTH} {_CHARACTERS}")

    channel_name = channel

    def topic(self, parts: Sequence[Any]) -> str:
        """A topic string."""
        return _named(_TOPIC, parts[0], "a topic string")

    def name(self, parts: Sequence[Any]) -> Token:
        """A name, or a topic string, without its quotes, and with its place."""
        token: Token = parts[0]
        if token.type == "NAME":
            return token
        return Token.new_borrow_pos("NAME", token[1:-1].replace("''", "'"), token)


def _count(
    kind: Literal["destinations", "hops"], request: m.PutClause, sign: str, count: str
) -> m.Fact:
    comparison = m.Comparison(sign)
    return m.CountFact(kind=kind, request=request, comparison=comparison, count=int(count))


def _named(kind: TypeAdapter[str], token: Token, expected: str) -> str:
    try:
        return kind.validate_python(str(token))
    except ValidationError:
        raise OutOfRangeError(token, expected) from None


# MERGED parse:
# A fact's text into values; what is wrong in it is told with its place and an example.


_Unexpected = UnexpectedToken | UnexpectedCharacters
_CONDITION: Final = "when QM2 down and channel TO.QM3 stopped, or when any channel down"
_EXAMPLES: Final = {
    "never": "never crosses cluster PUBLIC (AUDIT from APP1)",
    "share": "share(ORDERS from APP1 to QM1) <= 40%",
    "destinations": "destinations(ORDERS from APP1) >= 2",
    "hops": "hops(ORDERS from APP1) <= 1",
    "reason": "reason(ORDERS from APP1) = 2085",
    "reachable": "reachable(ORDERS from APP1) when any channel down",
    "consumed": "consumed(ORDERS from APP1)",
    "crosses": "never crosses cluster PUBLIC (AUDIT from APP1)",
    "separate": "separate(AUDIT from APP1, ORDERS from APP1)",
    "goes": "never goes to queue manager QM7 (AUDIT from APP1)",
}
_WORDS: Final = {
    "NAME": "a name",
    "QUOTED": "a name",
    "COMPARISON": "one of = != < <= > >=",
    "EQUALITY": "= or !=",
    "FIGURE": "a share like 0.4, 40% or 5/7",
    "COUNT": "a whole number",
    "MQRC": "a reason code like 2085 or MQRC_UNKNOWN_OBJECT_NAME",
    "_COMMA": "','",
    "_LPAR": "'('",
    "_RPAR": "')'",
    "_REPLY_TO": "reply to",
    "_GOES_TO": "goes to",
    "_QUEUE_MANAGER": "queue manager",
    "$END": "the end",
}
"""Terminals that are not told by their own names."""

_WORD: Final = re.compile(r"[A-Za-z0-9._/%]+|'(?:[^']|'')*'|.", re.DOTALL)


class FactError(InputError):
    """A text that is no fact.

    Attributes:
        offset: position in the text, from 0, of what is wrong.
    """

    def __init__(self, text: str, offset: int, expected: str) -> None:
        """Say what was expected there, what is there, and give an example."""
        self.offset = offset
        match = _WORD.match(text.rstrip(), offset)
        actual = repr(match.group()) if match else "the end"
        super().__init__(
            f"expected {expected}, found {actual}; for example: {_example(text[:offset])}"
        )


def parse(text: str) -> Statement:
    """Read one fact.

    Raises:
        FactError: it is none.
    """
    try:
        return _parser().parse(text)  # type: ignore[return-value]
    except (UnexpectedToken, UnexpectedCharacters) as error:
        offset = _offset(error, text)
        raise FactError(text, offset, _expected(error, text, offset)) from None
    except OutOfRangeError as error:
        raise FactError(text, error.offset, error.expected) from None


@cache
def _parser() -> Lark:
    return Lark.open(
        "grammar.lark", rel_to=__file__, parser="lalr", lexer="contextual", transformer=ToValues()
    )


def _offset(error: _Unexpected, text: str) -> int:
    """Where something is wrong; at the end that is after the last word."""
    if isinstance(error, UnexpectedCharacters):
        return error.pos_in_stream  # type: ignore[return-value]
    return len(text.rstrip()) if error.token.type == "$END" else error.token.start_pos or 0


def _expected(error: _Unexpected, text: str, offset: int) -> str:
    """What may stand there, in words; the nearest keyword if one is near."""
    words = list(dict.fromkeys(map(_word, sorted(_terminals(error), key=_order))))
    if len(words) == 1:
        return words[0]
    listed = f"{', '.join(words[:-1])} or {words[-1]}"
    match = _WORD.match(text, offset)
    if match and match.group() == "'":
        return f"{listed} (the closing quote is missing)"
    meant = did_you_mean(match.group().lower(), KEYWORDS.intersection(words)) if match else ""
    return f"{listed} ({meant})" if meant.startswith("did") else listed


def _terminals(error: _Unexpected) -> Iterable[str]:
    if isinstance(error, UnexpectedCharacters):
        return error.allowed
    return error.accepts or error.expected


def _word(terminal: str) -> str:
    return _WORDS.get(terminal, terminal.strip("_").lower())


def _order(terminal: str) -> tuple[bool, str]:
    """Names first, then keywords by the alphabet."""
    return terminal.startswith("_") or terminal == "$END", terminal.strip("_")


def _example(before: str) -> str:
    """An example of what is being written where something is wrong."""
    words = [x.lower() for x in _WORD.findall(before)]
    if "when" in words:
        return f"... {_CONDITION}"
    return next((_EXAMPLES[x] for x in words if x in _EXAMPLES), _EXAMPLES["share"])
