"""Parse authority records and CHLAUTH rules, from commands and from DISPLAY output.

A CHLAUTH rule is a row of `definitions`. Its subtype is its TYPE. Its name consists of its profile,
its TYPE and the values that it matches, which together identify it in MQ.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import starmap
from typing import Final, NamedTuple

from clwl_spark.mq import commands, syntax
from clwl_spark.mq.read import values
from clwl_spark.mq.read.captures import DUMP
from clwl_spark.mq.read.keywords import DISPLAYED_KEYWORDS
from clwl_spark.mq.read.mqsc import check_complete, parse_raw_attributes
from clwl_spark.mq.read.records import (
    Attributes,
    AuthorityChange,
    AuthorityKey,
    FileState,
    RuleChange,
    ScriptCommand,
    SourcedRow,
    StatementError,
)
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.text.lists import among
from clwl_spark.mq.vocabulary import CHLAUTH, RULE_CONDITIONS, RULE_TYPES, expanded_authorities
from clwl_spark.rows import only_keys, without_empty, without_keys, without_nulls

AUTHORITIES_TABLE: Final = "authorities"
ENTITY_TYPES: Final = ("PRINCIPAL", "GROUP")

_AUTHREC_COMMAND: Final = re.compile(r"\s*(SET|DELETE|DEL)\s+AUTHREC\b", re.IGNORECASE)
_KEEPS_RECORDS: Final = re.compile(r"\bAUTHREC\s*\(\s*NO\s*\)", re.IGNORECASE)
_CLASS: Final = "@class"
_AUTHREC_PARAMETERS: Final = syntax.parameters("SET", "authrec")
_AUTHORITIES: Final = frozenset(_AUTHREC_PARAMETERS["AUTHADD"].words)
_OBJECT_TYPES: Final = frozenset(_AUTHREC_PARAMETERS["OBJTYPE"].words)


def is_authority_command(text: str) -> bool:
    return _AUTHREC_COMMAND.match(text) is not None


def parse_authority_command(script: ScriptCommand) -> list[AuthorityChange]:
    """Parse SET or DELETE AUTHREC into one change for each principal and group that it names.

    Raise `StatementError` if it is malformed or has no OBJTYPE.
    """
    check_complete(script)
    raw = parse_raw_attributes(script.text)
    profile = unquote_value(raw.get("PROFILE", ""))
    objtype = unquote_value(raw.get("OBJTYPE", ""))
    entities = [(kind, name) for kind in ENTITY_TYPES for name in unquote_list(raw.get(kind, ""))]
    if entities and not objtype:
        raise StatementError("the authority record (AUTHREC) has no OBJTYPE. Add it")
    _check_allowed(objtype, _OBJECT_TYPES, "OBJTYPE")
    # The verb is either SET, or DELETE in one of its spellings.
    is_delete = not script.verb.startswith("SET")
    added = _parse_authorities(objtype, raw.get("AUTHADD", ""))
    removed = _parse_authorities(objtype, raw.get("AUTHRMV", ""))
    for word in sorted(added | removed):
        _check_allowed(word, _AUTHORITIES, "authority")
    return [
        AuthorityChange(
            script.line, AuthorityKey(profile, objtype, kind, name), added, removed, gone=is_delete
        )
        for kind, name in entities
    ]


def authorities_deleted_with(script: ScriptCommand, kind: str, name: str) -> list[AuthorityChange]:
    """Return the removal of authority records that DELETE of a queue or topic implies, if any.

    `kind` and `name` are those of the deleted object. DELETE with AUTHREC(NO) keeps its records.
    The blank entity in the result stands for all principals and groups.
    """
    if kind not in ("queue", "topic") or _KEEPS_RECORDS.search(script.text):
        return []
    return [AuthorityChange(script.line, AuthorityKey(name, kind.upper(), "", ""), gone=True)]


def _check_allowed(value: str, allowed: frozenset[str], what: str) -> None:
    """Raise `StatementError` if a value is neither blank nor one of the allowed ones."""
    if value and value.upper() not in allowed:
        raise StatementError(f"{what} {value} is not one of {', '.join(sorted(allowed))}")


def parse_displayed_authority(attributes: Attributes, line: int) -> AuthorityChange:
    """Parse one record of DISPLAY AUTHREC. Raise `StatementError` if its key is incomplete."""
    key = AuthorityKey(
        attributes.get("PROFILE", ""),
        attributes.get("OBJTYPE", ""),
        attributes.get("ENTTYPE", ""),
        attributes.get("ENTITY", ""),
    )
    if not key.objtype or key.entity_type not in ENTITY_TYPES or not key.entity:
        raise StatementError(
            "the authority record in the DISPLAY AUTHREC output lacks OBJTYPE, ENTTYPE or "
            "ENTITY. Capture the complete output again"
        )
    authorities = _parse_authorities(key.objtype, attributes.get("AUTHLIST", ""))
    # The record lists all of the entity's authorities, so it replaces those that it had.
    return AuthorityChange(line, key, authorities, whole=True)


def earlier_authorities(rows: Iterable[Mapping[str, object]], qmgr: str) -> list[AuthorityChange]:
    """Convert a queue manager's stored authority records to the changes that recreate them.

    Each has line 0, which marks the stored snapshot, and replaces all of its entity's authorities.
    """
    return [
        AuthorityChange(
            0,
            AuthorityKey(*(str(row[column]) for column in AuthorityKey._fields)),
            frozenset(filter(None, str(row["authorities"] or "").split(","))),
            whole=True,
        )
        for row in rows
        if row["qmgr"] == qmgr
    ]


class _AuthorityRecord(NamedTuple):
    """An entity's authorities, and the file and line that changed them last."""

    authorities: frozenset[str]
    source: str
    line: int


def authority_rows(states: Sequence[FileState]) -> Iterator[SourcedRow]:
    records: dict[AuthorityKey, _AuthorityRecord] = {}
    for state in states:
        for change in state.authorities:
            _apply_authority_change(records, change, state.source)
    for key, record in records.items():
        row: dict[str, object] = {
            "qmgr": states[0].qmgr,
            **key._asdict(),
            "authorities": ",".join(sorted(record.authorities)),
        }
        yield SourcedRow(AUTHORITIES_TABLE, row, record.source, record.line)


def _apply_authority_change(
    records: dict[AuthorityKey, _AuthorityRecord], change: AuthorityChange, source: str
) -> None:
    if not change.key.entity:  # The records of all entities are deleted.
        for other in list(records):
            if (other.profile, other.objtype) == (change.key.profile, change.key.objtype):
                del records[other]
        return
    key = _existing_key(change.key, records)
    if change.gone:
        records.pop(key, None)
        return
    # A `whole` change, such as a displayed record, replaces the earlier authorities.
    before = records.get(key)
    kept = before.authorities if before and not change.whole else frozenset[str]()
    authorities = kept | change.added
    if change.removed:
        # Expand groups such as ALL first, so that one authority can be removed from a group.
        granted = expanded_authorities(key.objtype, authorities)
        authorities = granted - expanded_authorities(key.objtype, change.removed)
    records[key] = _AuthorityRecord(authorities, source, change.line)


def _existing_key(key: AuthorityKey, existing: Iterable[AuthorityKey]) -> AuthorityKey:
    """Return the key of the record that a change applies to, which is normally its own.

    A dump names the queue manager's profile 'self', and scripts often omit it. So for the queue
    manager, the entity's existing record is used, whatever its profile is called.
    """
    if _is_for_qmgr(key):
        for other in existing:
            is_same_entity = (other.entity_type, other.entity) == (key.entity_type, key.entity)
            if is_same_entity and _is_for_qmgr(other):
                return other
    return key


def _is_for_qmgr(key: AuthorityKey) -> bool:
    # The profile @class is about creating objects of a type, and is a record of its own.
    return key.objtype == "QMGR" and key.profile.lower() != _CLASS


def _parse_authorities(objtype: str, text: str) -> frozenset[str]:
    authorities = frozenset(part.strip().strip("'") for part in text.upper().split(",")) - {""}
    # NONE grants nothing, so it is not stored.
    return (
        expanded_authorities(objtype, authorities) if objtype == "QUEUE" else authorities - {"NONE"}
    )


_CHLAUTH_COMMAND: Final = re.compile(r"\s*SET\s+(?=CHLAUTH\s*\()", re.IGNORECASE)
_CHLAUTH_PARAMETERS: Final = syntax.parameters("SET", CHLAUTH)
_ACTIONS: Final = _CHLAUTH_PARAMETERS["ACTION"].words
_LISTS: Final = {"BLOCKADDR": "ADDRLIST", "BLOCKUSER": "USERLIST"}
_CHLAUTH_VALUES: Final = {
    keyword: _CHLAUTH_PARAMETERS[keyword].words for keyword in ("USERSRC", "WARN", "CHCKCLNT")
}
"""The values of these keywords, with the default first."""
_NOT_KEPT: Final = frozenset({"ACTION", "ALTDATE", "ALTTIME", "CMDSCOPE", "TYPE"})


def is_rule_command(text: str) -> bool:
    return _CHLAUTH_COMMAND.match(text) is not None


def parse_rule_command(script: ScriptCommand) -> RuleChange:
    check_complete(script)
    raw = parse_raw_attributes(_CHLAUTH_COMMAND.sub("", script.text, count=1))
    unknown = raw.keys() - DISPLAYED_KEYWORDS[CHLAUTH]
    if unknown:
        raise StatementError(f"SET CHLAUTH has no attribute {', '.join(sorted(unknown))}")
    # The block lists, ADDRLIST and USERLIST, quote each of their items separately.
    attributes = {
        keyword: ",".join(unquote_list(written))
        if keyword in _LISTS.values()
        else unquote_value(written)
        for keyword, written in raw.items()
    }
    return _build_rule_change(
        script.line, _enumerated_value(attributes, "ACTION", _ACTIONS), attributes
    )


def displayed_rule(attributes: Attributes, line: int) -> RuleChange:
    """Parse one record of DISPLAY CHLAUTH as a REPLACE; raise without a valid profile and TYPE."""
    return _build_rule_change(line, "REPLACE", only_keys(attributes, DISPLAYED_KEYWORDS[CHLAUTH]))


def _build_rule_change(line: int, action: str, attributes: Attributes) -> RuleChange:
    """Validate a CHLAUTH rule's attributes, and build its change in a normalized form.

    Defaults are left out, lists are sorted and text is quoted, so that a command and DISPLAY output
    give the same values for the same rule.
    """
    if not (attributes.get("CHLAUTH") and attributes.get("TYPE")):
        raise StatementError("a CHLAUTH rule needs a channel profile and a TYPE")
    kept = without_nulls(
        {keyword: _normalized_value(attributes, keyword) for keyword in attributes}
    )
    return RuleChange(line, action, _enumerated_value(attributes, "TYPE", RULE_TYPES), kept)


def _normalized_value(attributes: Attributes, keyword: str) -> str | None:
    """Return a CHLAUTH attribute in the form that is stored, or None if it is not stored.

    Defaults and blank text are not stored, nor are keywords such as ACTION and ALTDATE.
    """
    value = attributes[keyword]
    if keyword in _CHLAUTH_VALUES:
        default_word, *_ = _CHLAUTH_VALUES[keyword]
        word = _enumerated_value(attributes, keyword, _CHLAUTH_VALUES[keyword])
        return None if word == default_word else word
    if keyword in _LISTS.values():
        return _format_list(map(str.strip, value.split(",")))
    return quote_value(value) if value and keyword not in _NOT_KEPT else None


def _enumerated_value(attributes: Attributes, keyword: str, allowed: Sequence[str]) -> str:
    """Return an attribute's value, or the first allowed one if it is blank. Reject any other."""
    word = (attributes.get(keyword) or allowed[0]).upper()
    if word not in allowed:
        raise StatementError(f"{keyword}({word}) is not one of {', '.join(allowed)}")
    return word


def _format_list(items: Iterable[str]) -> str:
    return ",".join(map(quote_value, sorted({*items} - {""})))


def rule_name(rule: RuleChange) -> str:
    """Return a CHLAUTH rule's name in `definitions`: its profile, TYPE and conditions.

    An example is `APP.* TYPE(ADDRESSMAP) ADDRESS('10.*')`.
    """
    matched = (f"{word}({rule.values[word]})" for word in among(RULE_CONDITIONS, rule.values))
    return " ".join([unquote_value(rule.values["CHLAUTH"]), f"TYPE({rule.type})", *matched])


def applies_to_rule(change: RuleChange, name: str) -> bool:
    target = rule_name(change)
    # REMOVEALL affects every rule of its profile and TYPE, which are the name's first two words.
    return (
        name.split()[:2] == target.split()[:2] if change.action == "REMOVEALL" else name == target
    )


def _rule_from_row(row: Mapping[str, object]) -> RuleChange:
    """Convert a stored CHLAUTH rule to the SET CHLAUTH ACTION(REPLACE) that recreates it.

    Its line is 0, which marks the stored snapshot.
    """
    return RuleChange(0, "REPLACE", str(row["subtype"]), json.loads(str(row["attributes"])))


def earlier_rules(rows: Iterable[Mapping[str, object]]) -> list[RuleChange]:
    """Convert the CHLAUTH rules among stored definitions to the changes that recreate them."""
    return [_rule_from_row(row) for row in rows if row["kind"] == CHLAUTH]


def rule_command(row: Mapping[str, object], action: str) -> str:
    """Build the SET CHLAUTH that replaces or removes a stored rule.

    `row` is the rule's row in `definitions`, and `action` is REPLACE or REMOVE.
    """
    rule = _rule_from_row(row)
    attributes = without_empty(without_keys(rule.values, ["CHLAUTH"]))
    # A REMOVE needs only what identifies the rule, and the entries of a block list.
    if action == "REMOVE":
        attributes = only_keys(attributes, (*RULE_CONDITIONS, *_LISTS.values()))
    parameters = [f"TYPE({rule.type})", *starmap(commands.stored_parameter, attributes.items())]
    profile = unquote_value(rule.values["CHLAUTH"])
    return commands.command("SET", "CHLAUTH", profile, *parameters, f"ACTION({action})")


def rule_rows(states: Sequence[FileState]) -> Iterator[SourcedRow]:
    """Yield the CHLAUTH rules that a queue manager has after all its files."""
    # Rule name -> the rule, and the file that set it.
    rules: dict[str, tuple[RuleChange, str]] = {}
    for state in states:
        # A file that lists all rules replaces the base snapshot's, which have line 0. A dump counts
        # only if it has a rule, because dmpmqcfg can be told to export objects without rules.
        subjects = ["CHLAUTH", DUMP] if state.rules else ["CHLAUTH"]
        if any(capture and capture.whole for capture in map(state.captured.get, subjects)):
            rules = {name: (rule, source) for name, (rule, source) in rules.items() if rule.line}
        for change in state.rules:
            _update_rules(rules, change, state.source)
    for name, (rule, source) in rules.items():
        row: dict[str, object] = {
            "qmgr": states[0].qmgr,
            "kind": CHLAUTH,
            "object": name,
            "subtype": rule.type,
            "attributes": values.attributes_json(rule.values),
            "whole": True,
        }
        yield SourcedRow(values.DEFINITIONS_TABLE, row, source, rule.line)


def _update_rules(
    rules: dict[str, tuple[RuleChange, str]], change: RuleChange, source: str
) -> None:
    if change.action == "REMOVEALL":
        for name in list(rules):
            if applies_to_rule(change, name):
                del rules[name]
        return
    name = rule_name(change)
    old_rule, _ = rules.get(name, (None, ""))
    new_rule = _apply_rule_change(change, old_rule)
    if new_rule is None:
        rules.pop(name, None)
    elif new_rule is not old_rule:  # Otherwise an ADD left the old rule as it was.
        rules[name] = (new_rule, source)


def _apply_rule_change(change: RuleChange, old: RuleChange | None) -> RuleChange | None:
    """Return a CHLAUTH rule as it is after a SET CHLAUTH, or None if it no longer exists.

    A mapping rule is added, replaced or removed as a whole, and ADD leaves an existing one as it
    is. For BLOCKADDR and BLOCKUSER, the action applies to the entries of the rule's list, and the
    rule disappears with its last entry.
    """
    list_keyword = _LISTS.get(change.type)
    if list_keyword is None:
        # Any other action is REMOVE, which gives None.
        return {"ADD": old or change, "REPLACE": change}.get(change.action)
    existing = {*unquote_list(old.values.get(list_keyword, ""))} if old else set()
    supplied = {*unquote_list(change.values.get(list_keyword, ""))}
    by_action = {"ADD": existing | supplied, "REPLACE": supplied, "REMOVE": existing - supplied}
    entries = by_action[change.action]
    # A REMOVE changes only the list, so the rule keeps its other attributes, such as WARN.
    attributes = old.values if old and change.action == "REMOVE" else change.values
    changed = change._replace(values=attributes | {list_keyword: _format_list(entries)})
    return changed if entries else None
