"""The words of MQSC commands: verbs, objects, the attributes that rows are made of."""

from typing import Final

from clwl_spark.mq.read.keywords import DISPLAYED_OBJECTS, OTHER_OBJECTS

VERBS: Final = {
    "DEFINE": "DEFINE",
    "DEF": "DEFINE",
    "ALTER": "ALTER",
    "ALT": "ALTER",
    "DELETE": "DELETE",
    "DEL": "DELETE",
    "SUSPEND": "SUSPEND",
    "RESUME": "RESUME",
}
"""Every spelling of a verb that changes definitions -> its full word."""

_OTHER_VERBS: Final = (
    "ARC ARCHIVE BACKUP CLEAR DIS DISPLAY END EXIT MOVE PIN PING PURGE QUIT REC RECOVER REF REFRESH"
    " RES RESET RESOLVE RVERIFY SET STA START STOP"
)
OTHER_VERBS: Final = frozenset(_OTHER_VERBS.split())
"""Verbs that change no definition: known and left out."""

ENDS: Final = frozenset({"END", "QUIT", "EXIT"})

OBJECTS: Final = {
    "QLOCAL": ("queue", "QLOCAL"),
    "QL": ("queue", "QLOCAL"),
    "QALIAS": ("queue", "QALIAS"),
    "QA": ("queue", "QALIAS"),
    "QREMOTE": ("queue", "QREMOTE"),
    "QR": ("queue", "QREMOTE"),
    "QMODEL": ("queue", "QMODEL"),
    "QM": ("queue", "QMODEL"),
    "CHANNEL": ("channel", ""),
    "CHL": ("channel", ""),
    "NAMELIST": ("namelist", ""),
    "NL": ("namelist", ""),
    "LISTENER": ("listener", ""),
    "LSTR": ("listener", ""),
    "TOPIC": ("topic", ""),
    "SUB": ("sub", ""),
    "QMGR": ("qmgr", ""),
}
"""Object keyword -> (kind, subtype) of the definitions that give rows or that rows refer to."""

_SHORT_FORMS: Final = (
    "ARC=ARCHIVE DIS=DISPLAY REC=RECOVER REF=REFRESH RES=RESOLVE STA=START"
    " CHI=CHINIT CHL=CHANNEL LSTR=LISTENER NL=NAMELIST PRO=PROCESS"
)
ABBREVIATIONS: Final = {
    **VERBS,
    **dict(x.split("=") for x in _SHORT_FORMS.split()),
    **{word: subtype for word, (_, subtype) in OBJECTS.items() if subtype},
}
"""A verb or object keyword -> its full form."""

EVERY_OBJECT: Final = OTHER_OBJECTS | OBJECTS.keys() | DISPLAYED_OBJECTS
"""Object keyword of any command."""

DEFAULT_OBJECTS: Final = {
    ("queue", "QLOCAL"): "SYSTEM.DEFAULT.LOCAL.QUEUE",
    ("queue", "QALIAS"): "SYSTEM.DEFAULT.ALIAS.QUEUE",
    ("queue", "QREMOTE"): "SYSTEM.DEFAULT.REMOTE.QUEUE",
    ("queue", "QMODEL"): "SYSTEM.DEFAULT.MODEL.QUEUE",
    ("channel", "CLUSRCVR"): "SYSTEM.DEF.CLUSRCVR",
    ("channel", "CLUSSDR"): "SYSTEM.DEF.CLUSSDR",
    ("channel", "SDR"): "SYSTEM.DEF.SENDER",
    ("channel", "SVR"): "SYSTEM.DEF.SERVER",
    ("channel", "RCVR"): "SYSTEM.DEF.RECEIVER",
    ("channel", "RQSTR"): "SYSTEM.DEF.REQUESTER",
    ("topic", ""): "SYSTEM.DEFAULT.TOPIC",
    ("sub", ""): "SYSTEM.DEFAULT.SUB",
    ("namelist", ""): "SYSTEM.DEFAULT.NAMELIST",
}
"""The objects that a DEFINE without LIKE takes its attributes from."""

BASE_TOPIC: Final = "SYSTEM.BASE.TOPIC"
"""The root of the topic tree."""

SYNONYMS: Final = {"TARGQ": "TARGET"}

_ATTRIBUTES: Final = (
    "CHLTABLE CHLTYPE CLUSNL CLUSTER CMDSCOPE DESTCLAS LIKE NAMES REPOS REPOSNL TARGQ TOPICOBJ"
)
ATTRIBUTES: Final = frozenset(_ATTRIBUTES.split())
"""Attributes that count in a definition beside those that become columns (`values.CONVERTED`)."""
