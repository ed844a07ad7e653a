"""The accepted spellings of a message's values.

The patterns mean the same to Python, Arrow, Spark and Sail. They have no backslashes, because a
session setting decides how Spark SQL reads those.
"""

from collections.abc import Mapping
from typing import Final

from clwl_spark.mq.vocabulary import NAME_LENGTH, Bind, ObjectType, Reach, Via
from clwl_spark.tables import columns as c

INVISIBLE: Final = "\u00ad\u200b\u200c\u200d\u200e\u200f\u2060\ufeff"
PADDING: Final = f" \x00\t\n\f\r\u00a0\u202f\u3000{INVISIBLE}"
"""Removed from both ends of every value. MQ pads with blanks, and C programs with nulls."""

DESTINATION: Final = (c.OBJECT_TYPE, c.OBJECT_NAME, c.OBJECT_QMGR)
"""The columns that a JMS URI in object_name supplies."""
NAMES: Final = (c.QMGR, c.OBJECT_NAME, c.OBJECT_QMGR)
NAME: Final = f"^[A-Za-z0-9._/%]{{1,{NAME_LENGTH}}}$"
TOPIC_LENGTH: Final = 10_240

IDENTIFIERS: Final = (c.MESSAGE_ID, c.GROUP_ID)
_NULL_WORD: Final = "[(<]?null[)>]?|none|nan|#?n/?a|-"
HEX_MARKS: Final = (
    f"(?i)^[{PADDING}]*(?:0x|ID:|x'|MQ[MG]I_NONE|(?:{_NULL_WORD})[{PADDING}]*$)"
    f"|'[{PADDING}]*$|[{PADDING}]"
)
"""Everything but the digits of an ID, as MQ, JMS and MQSC print it. A word for null has none."""
NUMBER: Final = "^[0-9]+$"
"""An ID with an odd number of digits gets a leading zero. As UTF-8, 1 would be the same as 31."""
HEX: Final = "^[0-9A-Fa-f]+$"
NOT_AN_ID: Final = f"(?i)^(?:{_NULL_WORD}|unknown|redacted|[*]+|[0-9][.,][0-9]+E[+][0-9]+)$"
"""Placeholders, and numbers that a spreadsheet has rounded. Other text is an application's own ID.

Different puts share these values, so as IDs they would make one put look like another's repeat.
"""
NO_GROUP: Final = bytes(24)
"""MQGI_NONE. MQ pads an ID with zeros, so every ID that sorts before this one is none too."""


def _spelled(words: str) -> str:
    """Build a pattern for words in any case and with MQ's prefixes. `_` is any separator."""
    pattern = f"(?:MQ_(?:OO|BND|OT|PER|SCOPE|PMO)_)?(?:BIND_|PERSISTENCE_)?(?:{words})(?:[.,]0*)?"
    return f"(?i)^[{PADDING}]*{pattern.replace('_', '[ _-]*')}[{PADDING}]*$"


_QUEUE_TYPES: Final = "(?:LOCAL|ALIAS|REMOTE|MODEL|CLUSTER)"
_YES: Final = "TRUE|T|YES|Y|1"
_NO: Final = "FALSE|F|NO|N|0"
OPTIONS: Final[Mapping[str, Mapping[str, str]]] = {
    c.OBJECT_TYPE: {
        ObjectType.QUEUE: _spelled(f"(?:{_QUEUE_TYPES}_)?(?:QUEUE|Q)|Q_{_QUEUE_TYPES}|1|100[1-4]"),
        ObjectType.TOPIC: _spelled("TOPIC|8"),
    },
    c.BIND: {
        Bind.AS_Q_DEF: _spelled("AS_Q_DEF|0|0x0+"),
        Bind.ON_OPEN: _spelled("(?:ON_)?OPEN|16384|0x0*4000"),
        Bind.NOT_FIXED: _spelled("NOT_FIXED|32768|0x0*8000"),
        Bind.ON_GROUP: _spelled("(?:ON_)?GROUP|4194304|0x0*400000"),
    },
    c.VIA: {x: _spelled(x) for x in Via},
    c.SCOPE: {x: _spelled(f"(?:SCOPE_)?{x}") for x in Reach},
}
"""Column -> value -> the pattern of its spellings. A blank option is null."""
OPEN_OPTIONS: Final = {10: "^([0-9]{1,9})(?:[.,]0*)?$", 16: "^0[xX]0*([0-9A-Fa-f]{1,7})$"}
"""Base -> the pattern of a `bind` that has all options of an MQOPEN, and captures their digits."""
_OUTPUT: Final = 0x10
BIND_MASK: Final = 0x40C000 | _OUTPUT
BIND_BITS: Final = {
    _OUTPUT: Bind.AS_Q_DEF.value,
    _OUTPUT | 0x4000: Bind.ON_OPEN.value,
    _OUTPUT | 0x8000: Bind.NOT_FIXED.value,
    _OUTPUT | 0x400000: Bind.ON_GROUP.value,
}
"""The valid results of that mask. Every put needs MQOO_OUTPUT, so other codes are not misread."""
FLAGS: Final[Mapping[str, Mapping[bool | None, str]]] = {
    c.PERSISTENT: {
        True: _spelled(f"{_YES}|PERSISTENT"),
        False: _spelled(f"{_NO}|NO[TN]_PERSISTENT"),
        # The object's default decides, and the row does not show it.
        None: _spelled("2|-1|AS_(?:Q_DEF|TOPIC_DEF|PARENT)"),
    },
    c.LOGICAL_ORDER: {True: _spelled(f"{_YES}|LOGICAL_ORDER"), False: _spelled(_NO)},
    c.SYNTHETIC: {True: _spelled(_YES), False: _spelled(_NO)},
}
"""The same for Boolean columns that are written as text. Any other text is null."""
UNDECIDED: Final[Mapping[str, tuple[int, ...]]] = {c.PERSISTENT: (2, -1)}
"""The integers that are null in a Boolean column. Any other is true, unless it is 0."""

OPERATION: Final = "operation"
"""An optional input column with the MQI call. `messages` does not store it."""
OTHER_VERBS: Final = (
    "GET|OPEN|CLOSE|CONNX|CONN|DISC|INQMP|INQ|SETMP|SET|BEGIN|CMIT|BACK|SUBRQ|SUB|CB|CTL|"
    "STAT|CALLBACK|CRTMH|DLTMH|DLTMP|BUFMH|MHBUF|XA[A-Z]+"
)
PUT1: Final = _spelled("(?:MQ(?:XF)?_)?PUT1(?:[(][)])?")
UNKNOWN_CALL: Final = "MQXF_UNKNOWN"
OTHER_CALL: Final = _spelled(f"MQ(?:XF)?_(?:{OTHER_VERBS}|UNKNOWN)(?:[(][)])?")
"""The prefix is required, because a user's own column of this name may have HTTP methods."""
OF_PUT1: Final[Mapping[str, str | None]] = {c.BIND: Bind.NOT_FIXED.value, c.OPEN_ID: None}
"""An MQPUT1 has no handle and ignores DEFBIND."""
