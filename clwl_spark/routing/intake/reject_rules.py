"""The defaults of messages, and the reasons for rejecting one, as data.

`messages` (Spark) and `lakehouse.runs.intake.by_arrow` both build their checks from this list.

Source: SEMANTICS S1.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from clwl_spark.mq.vocabulary import Bind, ObjectType, RejectError, Via
from clwl_spark.tables import columns as c
from clwl_spark.tables.normalize.spellings import OPERATION

MESSAGE_DEFAULTS: Final = {
    c.OBJECT_TYPE: ObjectType.QUEUE.value,
    c.OBJECT_QMGR: "",
    c.VIA: Via.LOCAL.value,
    c.BIND: Bind.AS_Q_DEF.value,
}
"""The values that replace nulls in messages."""


class RejectCondition(Enum):
    """What a rule tests in its columns, after the defaults are applied.

    Attributes:
        EMPTY: null or an empty string.
        ABSENT: null.
        UNKNOWN: not one of the rule's allowed values.
        UNREAD: a value that the column's type cannot hold: text that is not UTF-8, a number of more
            than 64 bits, a time outside the years 1 to 9999, a placeholder for an ID, or a
            call that is not a put.
        INVALID: a name or scope that MQ does not allow for the object type.
    """

    EMPTY = auto()
    ABSENT = auto()
    UNKNOWN = auto()
    UNREAD = auto()
    INVALID = auto()


@dataclass(frozen=True, slots=True)
class RejectRule:
    """One reason to reject a message.

    Attributes:
        error: as stored in `rejected_messages`.
        columns: one that meets the condition is enough.
        words: the allowed values, for UNKNOWN.
    """

    error: RejectError
    condition: RejectCondition
    columns: tuple[str, ...]
    words: frozenset[str] = frozenset()

    def rejects(self, value: str | None) -> bool:
        """Return whether this rule rejects a message's string value as empty, null or unknown."""
        if self.condition is RejectCondition.UNKNOWN:
            return value not in self.words
        if self.condition is RejectCondition.ABSENT:
            return value is None
        return not value


REJECT_RULES: Final = (
    RejectRule(RejectError.NO_QMGR, RejectCondition.EMPTY, (c.QMGR,)),
    RejectRule(RejectError.NO_PUT_SEQ, RejectCondition.ABSENT, (c.PUT_SEQ,)),
    RejectRule(RejectError.NO_PUT_TIME, RejectCondition.ABSENT, (c.PUT_TIME,)),
    RejectRule(
        RejectError.UNKNOWN_OBJECT_TYPE,
        RejectCondition.UNKNOWN,
        (c.OBJECT_TYPE,),
        frozenset(ObjectType),
    ),
    RejectRule(RejectError.NO_OBJECT, RejectCondition.EMPTY, (c.OBJECT_NAME,)),
    RejectRule(RejectError.UNKNOWN_BIND, RejectCondition.UNKNOWN, (c.BIND,), frozenset(Bind)),
    RejectRule(RejectError.UNKNOWN_VIA, RejectCondition.UNKNOWN, (c.VIA,), frozenset(Via)),
    RejectRule(
        RejectError.BAD_NUMBER, RejectCondition.UNREAD, (c.PUT_SEQ, c.OPEN_ID, c.MSG_LENGTH)
    ),
    RejectRule(RejectError.BAD_PUT_TIME, RejectCondition.UNREAD, (c.PUT_TIME,)),
    RejectRule(
        RejectError.NOT_UTF8, RejectCondition.UNREAD, (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)
    ),
    RejectRule(RejectError.BAD_QMGR, RejectCondition.INVALID, (c.QMGR,)),
    RejectRule(RejectError.BAD_OBJECT_NAME, RejectCondition.INVALID, (c.OBJECT_NAME,)),
    RejectRule(RejectError.BAD_OBJECT_QMGR, RejectCondition.INVALID, (c.OBJECT_QMGR,)),
    RejectRule(RejectError.UNKNOWN_SCOPE, RejectCondition.INVALID, (c.SCOPE,)),
    RejectRule(RejectError.BAD_GROUP_ID, RejectCondition.UNREAD, (c.GROUP_ID,)),
    RejectRule(RejectError.NOT_A_PUT, RejectCondition.UNREAD, (OPERATION,)),
    RejectRule(RejectError.NO_SNAPSHOT, RejectCondition.ABSENT, (c.SNAPSHOT_ID,)),
)
"""A message gets the first error that applies. Duplicates are then sought among the rest."""
