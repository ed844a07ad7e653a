"""Read CHLAUTH rules from SET CHLAUTH and DISPLAY CHLAUTH, and write them back as commands.

A rule is a row of `definitions`. Its subtype is its TYPE, and its name is made of its profile, its
TYPE and the values that it matches, which together identify it in MQ.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.quoting import cook, cook_list, spelled
from clwl_spark.mq.read import other_attributes
from clwl_spark.mq.read.captures import DUMP
from clwl_spark.mq.read.keywords import SHOWN
from clwl_spark.mq.read.mqsc import attributes_behind, check_complete
from clwl_spark.mq.read.records import (
    Attributes,
    PieceRefusedError,
    Row,
    RuleChange,
    Script,
    TextState,
)
from clwl_spark.mq.vocabulary import CHLAUTH, RULE_CONDITIONS, RULE_TYPES

_COMMAND: Final = re.compile(r"\s*SET\s+(?=CHLAUTH\s*\()", re.IGNORECASE)
_PARAMETERS: Final = syntax.parameters("SET", CHLAUTH)
_ACTIONS: Final = _PARAMETERS["ACTION"].words
_LISTS: Final = {"BLOCKADDR": "ADDRLIST", "BLOCKUSER": "USERLIST"}
_WORDS: Final = {x: _PARAMETERS[x].words for x in ("USERSRC", "WARN", "CHCKCLNT")}
"""The values of these keywords, with the default first."""
_NOT_KEPT: Final = frozenset({"ACTION", "ALTDATE", "ALTTIME", "CMDSCOPE", "TYPE"})


def is_rule_command(text: str) -> bool:
    """Return whether a command is SET CHLAUTH."""
    return _COMMAND.match(text) is not None


def commanded_rule(script: Script) -> RuleChange:
    """Parse SET CHLAUTH.

    Raises:
        PieceRefusedError: MQ would reject it.
    """
    check_complete(script)
    raw = attributes_behind(_COMMAND.sub("", script.text, count=1))
    if unknown := raw.keys() - SHOWN[CHLAUTH]:
        raise PieceRefusedError(f"SET CHLAUTH has no attribute {', '.join(sorted(unknown))}")
    values = {
        x: ",".join(cook_list(y)) if x in _LISTS.values() else cook(y) for x, y in raw.items()
    }
    return _change(script.line, _word(values, "ACTION", _ACTIONS), values)


def displayed_rule(shown: Attributes, line: int) -> RuleChange:
    """Convert one record of DISPLAY CHLAUTH.

    Raises:
        PieceRefusedError: it has no valid profile or TYPE.
    """
    return _change(line, "REPLACE", {x: y for x, y in shown.items() if x in SHOWN[CHLAUTH]})


def _change(line: int, action: str, values: Attributes) -> RuleChange:
    if not (values.get("CHLAUTH") and values.get("TYPE")):
        raise PieceRefusedError("a CHLAUTH rule needs a channel profile and a TYPE")
    kept = {}
    for keyword, value in values.items():
        if keyword in _WORDS:
            if (word := _word(values, keyword, _WORDS[keyword])) != _WORDS[keyword][0]:
                kept[keyword] = word
        elif keyword in _LISTS.values():
            kept[keyword] = _list(x.strip() for x in value.split(","))
        elif value and keyword not in _NOT_KEPT:
            kept[keyword] = spelled(value)
    return RuleChange(line, action, _word(values, "TYPE", RULE_TYPES), kept)


def _word(values: Attributes, keyword: str, allowed: Sequence[str]) -> str:
    word = (values.get(keyword) or allowed[0]).upper()
    if word not in allowed:
        raise PieceRefusedError(f"{keyword}({word}) is not one of {', '.join(allowed)}")
    return word


def _list(items: Iterable[str]) -> str:
    return ",".join(spelled(x) for x in sorted({*items} - {""}))


def rule_name(rule: RuleChange) -> str:
    """Return a rule's name in `definitions`."""
    matched = (f"{x}({rule.values[x]})" for x in RULE_CONDITIONS if x in rule.values)
    return " ".join([cook(rule.values["CHLAUTH"]), f"TYPE({rule.type})", *matched])


def is_about(change: RuleChange, name: str) -> bool:
    """Return whether a command applies to the rule of this name."""
    own = rule_name(change)
    return name.split()[:2] == own.split()[:2] if change.action == "REMOVEALL" else name == own


def _stored(row: Mapping[str, object]) -> RuleChange:
    return RuleChange(0, "REPLACE", str(row["subtype"]), json.loads(str(row["attributes"])))


def earlier_rules(rows: Iterable[Mapping[str, object]]) -> list[RuleChange]:
    """Return the rules among a queue manager's rows of `definitions`, as changes at line 0."""
    return [_stored(x) for x in rows if x["kind"] == CHLAUTH]


def rule_command(row: Mapping[str, object], action: str) -> str:
    """Build the SET CHLAUTH that replaces or removes a stored rule."""
    rule = _stored(row)
    values = {x: y for x, y in rule.values.items() if x != "CHLAUTH" and y}
    if action == "REMOVE":
        values = {x: y for x, y in values.items() if x in (*RULE_CONDITIONS, *_LISTS.values())}
    parameters = [f"TYPE({rule.type})", *(commands.stored_parameter(*x) for x in values.items())]
    profile = cook(rule.values["CHLAUTH"])
    return commands.command("SET", "CHLAUTH", profile, *parameters, f"ACTION({action})")


def rule_rows(states: Sequence[TextState]) -> Iterator[Row]:
    """Yield the rules that a queue manager has after all its files."""
    rules: dict[str, tuple[RuleChange, str]] = {}
    for state in states:
        lists = (state.captured.get(x) for x in ("CHLAUTH", DUMP if state.rules else ""))
        if any(x and x.whole for x in lists):  # It supersedes the rules of the base snapshot.
            rules = {name: x for name, x in rules.items() if x[0].line}
        for change in state.rules:
            name = rule_name(change)
            if change.action == "REMOVEALL":
                rules = {x: rule for x, rule in rules.items() if not is_about(change, x)}
            elif (rule := _applied(change, rules[name][0] if name in rules else None)) is None:
                rules.pop(name, None)
            elif rule.line == change.line:
                rules[name] = (rule, state.source)
    for name, (rule, source) in rules.items():
        values: dict[str, object] = {
            "qmgr": states[0].qmgr,
            "kind": CHLAUTH,
            "object": name,
            "subtype": rule.type,
            "attributes": json.dumps(rule.values, sort_keys=True, separators=(",", ":")),
            "whole": True,
        }
        yield Row(other_attributes.TABLE, values, source, rule.line)


def _applied(change: RuleChange, old: RuleChange | None) -> RuleChange | None:
    """Return a rule after a command. MQ rejects ADD for a mapping rule that already exists."""
    keyword = _LISTS.get(change.type)
    if keyword is None:
        return {"ADD": old or change, "REPLACE": change}.get(change.action)
    had, named = ({*cook_list(x.values.get(keyword, ""))} if x else set() for x in (old, change))
    items = {"ADD": had | named, "REPLACE": named, "REMOVE": had - named}[change.action]
    values = old.values if old and change.action == "REMOVE" else change.values
    return change._replace(values={**values, keyword: _list(items)}) if items else None
