"""Name lists that a later text changes: snapshots of earlier releases do not store them.

Source: CONTRACT, "What MQ's texts become", 8.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from clwl_spark.mq.quoting import cook_list
from clwl_spark.mq.read.mqsc import parse
from clwl_spark.mq.read.other_attributes import INCOMPLETE, PREFIX
from clwl_spark.mq.read.records import Definition, PieceRefusedError, Reject, Script, TextState

_LISTS: Final = ("CLUSNL", "REPOSNL")
_SHARED: Final = ("CLUSTER", "REPOS", *_LISTS)


def without_use(base: TextState, states: Sequence[TextState]) -> Iterator[Reject]:
    """Name lists that a text defines while objects that only the snapshot has may hang on them.

    Which of them do is not known, so that such a definition moves nothing: it is a reject, like
    an ALTER of it.

    Args:
        base: what the snapshot has of the queue manager.
        states: the texts.
    """
    anew = {key for state in states for key, x in state.objects.items() if not x.implied}
    # A script's ALTER QMGR is never whole, but any REPOSNL in it was stored.
    is_current = any(
        INCOMPLETE not in x.attributes for x in base.objects.values() if x.kind == "channel"
    )
    unknown = (
        x
        for key, x in base.objects.items()
        if key not in anew
        and INCOMPLETE in x.attributes
        and not (x.kind == "qmgr" and is_current)
        and not any(PREFIX + name in x.attributes for name in _LISTS)
    )
    clusters = [set(_clusters(x, base)) for x in unknown]
    used = {name for kind, name in base.objects if kind == "namelist"}
    used |= {x for state in states for x in _lists_used(state)}
    used |= {x for state in states for script in state.open for x in _lists_named(script)}
    for state in states:
        for namelist in state.objects.values():
            names = _names(namelist)
            if names and namelist.name not in used and any(x and x != names for x in clusters):
                reason = (
                    f"the snapshot has no namelists, so changing {namelist.name} has no effect. "
                    f"Set CLUSNL({namelist.name}) or REPOSNL({namelist.name}) again on each "
                    "object that uses it."
                )
                yield Reject(state.source, namelist.line, f"NAMELIST({namelist.name})", reason)


def _names(definition: Definition) -> set[str]:
    """What a name list says that is defined, and not only shown."""
    if definition.kind != "namelist" or definition.shown:
        return set()
    return set(cook_list(definition.attributes.get("NAMES", ""))) - {""}


def _clusters(definition: Definition, base: TextState) -> list[str]:
    """The clusters of an object of the snapshot."""
    clusters: list[str] = []
    for keyword in _SHARED:
        value = definition.attributes.get(keyword, "")
        listed = base.objects.get(("namelist", value)) if keyword in _LISTS else None
        clusters += cook_list(listed.attributes["NAMES"]) if listed else [value] if value else []
    return clusters


def _lists_used(state: TextState) -> Iterator[str]:
    """The name lists that a text's definitions, and its SUSPEND and RESUME, name."""
    for definition in state.objects.values():
        yield from (definition.attributes[x] for x in _LISTS if x in definition.attributes)
    yield from (name for keyword, name in state.suspensions if keyword in _LISTS)


def _lists_named(script: Script) -> Iterator[str]:
    """The name lists that a command about an object of another text names."""
    try:
        attributes = parse(script.text, lenient=True).attributes
    except PieceRefusedError:
        return
    yield from (attributes[x] for x in _LISTS if x in attributes)
