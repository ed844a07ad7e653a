"""Parse the text of an assertion with `grammar.lark`. Errors have a position and an example."""

import re
from collections.abc import Iterable, Sequence
from functools import cache
from typing import Any, Final, Literal, cast

from lark import Lark, Token, Transformer
from lark.exceptions import UnexpectedCharacters, UnexpectedToken
from pydantic import TypeAdapter, ValidationError

from clwl_spark.errors import InputError, UsageError, did_you_mean
from clwl_spark.mq import jms
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH, NAME_LENGTH, REASON_TEXTS, ObjectType
from clwl_spark.tools.assertions import model
from clwl_spark.tools.assertions.model import KEYWORDS, Statement

ParsedFact = tuple[model.Fact, bool]
"""A fact, and whether `never` is written before it."""

_OBJECT: Final = TypeAdapter[str](model.ObjectName)
_CHANNEL: Final = TypeAdapter[str](model.ChannelName)
_PATTERN: Final = TypeAdapter[str](model.NamePattern)
_TOPIC: Final = TypeAdapter[str](model.TopicString)
_FIGURE: Final = TypeAdapter[str](model.ShareFigure)
_FACTOR_DIGITS: Final = 6
"""The digits that the grammar allows on each side of a factor's point."""
_CHARACTERS: Final = "characters (letters, digits, '.', '_', '/' and '%')"


class OutOfRangeError(InputError):
    """A value that MQ does not allow. `offset` is its position in the text, from 0."""

    def __init__(self, token: Token, expected: str) -> None:
        self.offset = token.start_pos or 0
        self.expected = expected
        super().__init__(f"expected {expected}, found {token}")


class StatementBuilder(Transformer[Token, model.Statement]):
    """Builds a `Statement` while parsing. An omitted optional part arrives as None.

    Each method is named after a rule in `grammar.lark`. One that parses a fact returns a pair: the
    fact, and whether the word `never` precedes it.
    """

    def start(self, parts: Sequence[Any]) -> model.Statement:
        """Build a whole assertion from its optional `not`, its test and its `when` conditions."""
        negation, (fact, is_never), conditions = parts
        # `not` and `never` cancel each other.
        is_negated = (negation is not None) != is_never
        if negation and isinstance(fact, model.StandbyFact | model.LoadFact):
            raise OutOfRangeError(negation, f"{fact.kind}(...) without `not`")
        conditions = conditions or ()
        # Only a clause `traffic times` is still a token.
        factor = 1.0
        for token in (part for part in conditions if isinstance(part, Token)):
            factor = round(factor * float(token), _FACTOR_DIGITS)
            if not 0 < factor < 10**_FACTOR_DIGITS:
                expected = f"factors whose product is above 0 and below {10**_FACTOR_DIGITS:,}"
                raise OutOfRangeError(token, expected)
        return model.Statement(
            fact=fact,
            is_negated=is_negated,
            conditions=tuple(part for part in conditions if not isinstance(part, Token)),
            traffic_factor=factor,
        )

    def share(self, parts: Sequence[Any]) -> ParsedFact:
        request, (to, over), comparison, token = parts
        sign = model.ComparisonOperator(comparison)
        return model.ShareFact(
            request=request, to=to, over=over, comparison=sign, figure=_share_figure(token)
        ), False

    def share_between(self, parts: Sequence[Any]) -> ParsedFact:
        request, target, lower, upper = parts
        fact, _ = self.share([request, target, "=", lower])
        up_to = _share_figure(upper)
        if model.parse_share(up_to) < model.parse_share(_share_figure(lower)):
            raise OutOfRangeError(upper, f"a share of at least {lower}")
        return fact.model_copy(update={"up_to": up_to}), False

    def standby(self, parts: Sequence[Any]) -> ParsedFact:
        queue, host = parts
        return model.StandbyFact(queue=queue, host=host), False

    def load(self, parts: Sequence[Any]) -> ParsedFact:
        names, sign, count = parts
        comparison = model.ComparisonOperator(sign)
        return model.LoadFact(**names, comparison=comparison, count=int(count)), False

    def loaded_queue(self, parts: Sequence[Any]) -> dict[str, str]:
        queue, host = parts
        return {"queue": queue, "host": host}

    def loaded_qmgr(self, parts: Sequence[Any]) -> dict[str, str]:
        return {"host": parts[0]}

    def loaded_channel(self, parts: Sequence[Any]) -> dict[str, str | None]:
        channel, to, on = parts
        return {"channel": channel, "host": to, "sender": on}

    def traffic_times(self, parts: Sequence[Any]) -> Token:
        token: Token = parts[0]
        if not float(token):
            raise OutOfRangeError(token, "a factor above 0")
        return token

    def destinations(self, parts: Sequence[Any]) -> ParsedFact:
        request, sign, count = parts
        return _count_fact("destinations", request, sign, count), False

    def hops(self, parts: Sequence[Any]) -> ParsedFact:
        request, sign, count = parts
        return _count_fact("hops", request, sign, count), False

    def reason(self, parts: Sequence[Any]) -> ParsedFact:
        request, comparison, token = parts
        codes = {text: code for code, text in REASON_TEXTS.items()}
        code = int(token) if token.isdigit() else codes.get(token.upper())
        if code not in REASON_TEXTS:
            allowed = [str(number) for number in REASON_TEXTS] if token.isdigit() else list(codes)
            expected = (
                f"a reason code that clwl can predict ({did_you_mean(token.upper(), allowed)})"
            )
            raise OutOfRangeError(token, expected)
        sign = cast("model.Equality", model.ComparisonOperator(comparison))
        return model.ReasonIs(request=request, comparison=sign, reason=code), False

    def reachable(self, parts: Sequence[Any]) -> ParsedFact:
        request, reply_to = parts
        return model.ReachableFact(request=request.model_copy(update={"reply_to": reply_to})), False

    def reply_to(self, parts: Sequence[Any]) -> tuple[str, str]:
        """Parse `reply to ANSWERS at QM1` in an assertion, as (ReplyToQ, ReplyToQMgr)."""
        _, reply_to_qmgr = parts
        # Queues and queue managers have the same naming rules, so `qmgr` validates the queue too.
        return self.qmgr(parts), reply_to_qmgr or ""

    def consumed(self, parts: Sequence[Any]) -> ParsedFact:
        return model.ConsumedFact(request=parts[0]), False

    def crosses(self, parts: Sequence[Any]) -> ParsedFact:
        never, cluster, request = parts
        return model.CrossesFact(request=request, cluster=cluster), never is not None

    def goes_to(self, parts: Sequence[Any]) -> ParsedFact:
        never, qmgr, request = parts
        return model.GoesToFact(request=request, qmgr=qmgr), never is not None

    def separate(self, parts: Sequence[Any]) -> ParsedFact:
        request, other = parts
        return model.SeparateFact(request=request, other=other), False

    def to_qmgr(self, parts: Sequence[Any]) -> tuple[str, str | None]:
        """Parse `to QM1 [over TO.QM1]` in a share assertion, as (queue manager, channel)."""
        to, over = parts
        return to, over

    def over_channel(self, parts: Sequence[Any]) -> tuple[None, str]:
        """Parse `over TO.QM1` in a share assertion, as (None, channel)."""
        return None, parts[0]

    def shared_queue(self, parts: Sequence[Any]) -> model.PutClause:
        """Parse a share's put, which can have patterns and needs no sender."""
        token, object_qmgr, sender = parts
        if "*" in token:
            name = self.pattern([token])
            return model.PutClause(
                object_name=name, object_qmgr=object_qmgr or "", sender=sender or ""
            )
        return self.queue_request([token, object_qmgr, sender or ""])

    def queue_request(self, parts: Sequence[Any]) -> model.PutClause:
        """Parse an assertion's put, `ORDERS at QM9 from APP1`. The queue can be a JMS URI."""
        token, object_qmgr, sender = parts
        try:
            name, object_qmgr, kind = jms.parse_destination(token, object_qmgr or "")
        except UsageError:
            raise OutOfRangeError(token, "'queue://QMGR/QUEUE' without `at`") from None
        if kind == ObjectType.TOPIC:
            if not sender or "*" in sender:
                raise OutOfRangeError(token, "a queue, or a topic with `from` and one sender")
            return self.topic_request([self.topic([token.update(value=name)]), sender])
        # The rule `qmgr` validates queue names too.
        name = self.qmgr([token.update(value=name)])
        object_qmgr = object_qmgr and self.qmgr([token.update(value=object_qmgr)])
        return model.PutClause(object_name=name, object_qmgr=object_qmgr, sender=sender)

    def topic_request(self, parts: Sequence[Any]) -> model.PutClause:
        topic, sender = parts
        return model.PutClause(object_name=topic, sender=sender, is_topic=True)

    def when(self, parts: Sequence[Any]) -> tuple[model.Condition, ...]:
        return tuple(parts)

    def qmgr_down(self, parts: Sequence[Any]) -> model.Condition:
        return model.DownClause(qmgr=parts[0])

    def channel_stopped(self, parts: Sequence[Any]) -> model.Condition:
        channel, to, on = parts
        return model.ChannelStopped(channel=channel, to=to, on=on)

    def cluster_down(self, parts: Sequence[Any]) -> model.Condition:
        return model.ClusterDown(cluster=parts[0])

    def any_down(self, parts: Sequence[Any]) -> model.Condition:
        return model.AnyDown(kind=parts[0])

    def any_channel(self, _: Sequence[Any]) -> str:
        return "channel"

    def any_qmgr(self, _: Sequence[Any]) -> str:
        return "queue manager"

    def any_cluster(self, _: Sequence[Any]) -> str:
        return "cluster"

    def qmgr(self, parts: Sequence[Any]) -> str:
        """Validate the name of a queue manager, queue or cluster."""
        return _validate_name(_OBJECT, parts[0], f"a name of at most {NAME_LENGTH} {_CHARACTERS}")

    cluster = qmgr

    def pattern(self, parts: Sequence[Any]) -> str:
        """Validate a name that can have asterisks."""
        return _validate_name(_PATTERN, parts[0], f"a name of at most {NAME_LENGTH} {_CHARACTERS}")

    qmgrs = pattern

    def channels(self, parts: Sequence[Any]) -> str:
        return self.pattern(parts) if "*" in parts[0] else self.channel_name(parts)

    def channel_name(self, parts: Sequence[Any]) -> str:
        return _validate_name(
            _CHANNEL, parts[0], f"a name of at most {CHANNEL_NAME_LENGTH} {_CHARACTERS}"
        )

    def topic(self, parts: Sequence[Any]) -> str:
        return _validate_name(_TOPIC, parts[0], "a topic string")

    def name(self, parts: Sequence[Any]) -> Token:
        """Remove the quotes from a name or a topic string, and keep its position."""
        token: Token = parts[0]
        if token.type == "NAME":
            return token
        return Token.new_borrow_pos("NAME", token[1:-1].replace("''", "'"), token)


def _share_figure(token: Token) -> str:
    """Return a share as it is written, without spaces. Reject one above 100%."""
    figure = re.sub(r"\s", "", token)
    try:
        return _FIGURE.validate_python(figure)
    except ValidationError:
        meant = f"; perhaps {figure}%" if figure.isdigit() else ""
        raise OutOfRangeError(token, f"a share of at most 1 (100%){meant}") from None


def _count_fact(
    kind: Literal["destinations", "hops"], request: model.PutClause, sign: str, count: str
) -> model.Fact:
    comparison = model.ComparisonOperator(sign)
    return model.CountFact(kind=kind, request=request, comparison=comparison, count=int(count))


def _validate_name(kind: TypeAdapter[str], token: Token, expected: str) -> str:
    try:
        return kind.validate_python(str(token))
    except ValidationError:
        raise OutOfRangeError(token, expected) from None


_Unexpected = UnexpectedToken | UnexpectedCharacters
_CONDITION: Final = "when QM2 down and channel TO.QM3 stopped, or when any channel down"
_EXAMPLES: Final = {
    "never": "never crosses cluster PUBLIC (AUDIT from APP1)",
    "share": "share(ORDERS from APP1 to QM1) <= 40%",
    "standby": "standby(ORDERS on DR1)",
    "load": "load(ORDERS on QM1) <= 3000 per hour",
    "destinations": "destinations(ORDERS from APP1) >= 2",
    "hops": "hops(ORDERS from APP1) <= 1",
    "reason": "reason(ORDERS from APP1) = 2085",
    "reachable": "reachable(ORDERS from APP1) when any channel down",
    "consumed": "consumed(ORDERS from APP1)",
    "crosses": "never crosses cluster PUBLIC (AUDIT from APP1)",
    "separate": "separate(AUDIT from APP1, ORDERS from APP1)",
    "goes": "never goes to queue manager QM7 (AUDIT from APP1)",
}
_TERMINAL_LABELS: Final = {
    "NAME": "a name",
    "QUOTED": "a name",
    "COMPARISON": "one of = != < <= > >=",
    "EQUALITY": "= or !=",
    "LIMIT": "<= or <",
    "FACTOR": "a number like 2 or 1.5",
    "_PER_HOUR": "per hour",
    "_TRAFFIC_TIMES": "traffic times",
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
"""How errors describe the terminals whose own names would be unclear."""

_WORD: Final = re.compile(r"[A-Za-z0-9._/%*]+|'(?:[^']|'')*'|.", re.DOTALL)
_HALF_A_KEYWORD: Final = re.compile(
    r"(per|traffic|goes|reply|queue)\s+[A-Za-z0-9._/%*]+", re.IGNORECASE
)
"""The first word of a keyword that has two, and the word that is in place of the second."""


class FactError(InputError):
    """A text that is not a valid assertion. `offset` is the position of the error, from 0."""

    def __init__(self, text: str, offset: int, expected: str) -> None:
        self.offset = offset
        match = _HALF_A_KEYWORD.match(text, offset) or _WORD.match(text.rstrip(), offset)
        actual = repr(match.group()) if match else "the end"
        super().__init__(
            f"expected {expected}, found {actual}; for example: {_example_for(text[:offset])}"
        )


def parse_statement(text: str) -> Statement:
    """Parse the text of one assertion. Raise FactError if it is invalid."""
    try:
        return _parser().parse(text)  # type: ignore[return-value]
    except (UnexpectedToken, UnexpectedCharacters) as error:
        offset = _error_offset(error, text)
        raise FactError(text, offset, _expected_text(error, text, offset)) from None
    except OutOfRangeError as error:
        raise FactError(text, error.offset, error.expected) from None


@cache
def _parser() -> Lark:
    return Lark.open(
        "grammar.lark",
        rel_to=__file__,
        parser="lalr",
        lexer="contextual",
        transformer=StatementBuilder(),
    )


def _error_offset(error: _Unexpected, text: str) -> int:
    """Return the position of a syntax error. An unexpected end is just after the last word."""
    if isinstance(error, UnexpectedCharacters):
        return error.pos_in_stream  # type: ignore[return-value]
    return len(text.rstrip()) if error.token.type == "$END" else error.token.start_pos or 0


def _expected_text(error: _Unexpected, text: str, offset: int) -> str:
    """Describe what is allowed at a syntax error, and suggest a similar keyword."""
    terminals = sorted(_expected_terminals(error), key=_terminal_sort_key)
    words = list(dict.fromkeys(map(_terminal_label, terminals)))
    if len(words) == 1:
        return words[0]
    listed = f"{', '.join(words[:-1])} or {words[-1]}"
    match = _WORD.match(text, offset)
    if match and match.group() == "'":
        return f"{listed} (the closing quote is missing)"
    keywords = {*KEYWORDS, *_EXAMPLES, "between"}.intersection(words)
    meant = did_you_mean(match.group().lower(), keywords) if match else ""
    # `did_you_mean` starts with "did" only if it found a similar keyword.
    return f"{listed} ({meant})" if meant.startswith("did") else listed


def _expected_terminals(error: _Unexpected) -> Iterable[str]:
    if isinstance(error, UnexpectedCharacters):
        return error.allowed
    return error.accepts or error.expected


def _terminal_label(terminal: str) -> str:
    return _TERMINAL_LABELS.get(terminal, terminal.strip("_").lower())


def _terminal_sort_key(terminal: str) -> tuple[bool, str]:
    """Return a sort key for grammar terminals: names before keywords, each alphabetically."""
    # In the grammar, keywords and punctuation start with an underscore.
    return terminal.startswith("_") or terminal == "$END", terminal.strip("_")


def _example_for(before: str) -> str:
    """Return a valid example assertion, chosen by the keywords before a syntax error."""
    words = [word.lower() for word in _WORD.findall(before)]
    if "when" in words:
        return f"... {_CONDITION}"
    return next((_EXAMPLES[word] for word in words if word in _EXAMPLES), _EXAMPLES["share"])
