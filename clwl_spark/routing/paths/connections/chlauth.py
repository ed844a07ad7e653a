"""Whether CHLAUTH rules let a channel in, and as which user.

Source addresses and certificates are not in MQ's files. What depends on them is assumed to work,
until a change touches it.

Source: SEMANTICS 11.
"""

import json
import re
from collections.abc import Hashable, Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.authority import profile_generality
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.text.lists import among, join_names
from clwl_spark.mq.vocabulary import CHLAUTH, CLIENT_CHANNELS, RULE_CONDITIONS, RULE_TYPES
from clwl_spark.routing.paths.model import ChannelAnswer, ChannelCheck, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.routing.paths.references import has_all_chlauth_rules
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c

NOBODY: Final = frozenset({"nobody", "NOBODY", "*NOACCESS"})
"""Users that by convention do not exist, or have no authority."""
_IP_ADDRESS: Final = re.compile(r"[\d.*-]+")
_OCTET_RANGE: Final = re.compile(r"\d+-\d+")


class Entrance(NamedTuple):
    """A channel on the queue manager that it connects to. `remote` is blank if it is not known."""

    qmgr: str
    channel: str
    remote: str = ""


@dataclass(frozen=True, slots=True)
class _Rule:
    """A CHLAUTH rule that may decide a connection.

    Attributes:
        conditions: (keyword, pattern) of the conditions that the files cannot settle.
        user: the user that the channel then runs as.
        password_check: its CHCKCLNT.
        row: its definition; empty for the stand-in that applies if no rule matches.
        profile: the channel name, or generic name, for which it is set.
    """

    conditions: tuple[tuple[str, str], ...] = ()
    blocks: bool = False
    user: str = ""
    password_check: str = ""
    row: Row = field(default_factory=dict, compare=False)
    profile: str = field(default="", compare=False)


class _RuleDefinition(NamedTuple):
    """A CHLAUTH rule's row of `definitions`, and its MQSC attributes, which are still quoted."""

    row: Row
    attributes: dict[str, str]

    @property
    def type(self) -> str:
        return str(self.row[c.SUBTYPE])

    @property
    def profile(self) -> str:
        return unquote_value(self.attributes["CHLAUTH"])


class _RuleChange(NamedTuple):
    """A rule that may decide a connection now, and the rule that admitted it before a change.

    `old` is None if there is no change, or if no rule admitted the connection.
    """

    old: _Rule | None
    new: _Rule


def has_qmgrmap_rules(network: Network, qmgr: str) -> bool:
    """Return whether a queue manager's CHLAUTH rules can treat senders differently by name."""
    return any(rule[c.SUBTYPE] == "QMGRMAP" for rule in network.definitions(qmgr, CHLAUTH).values())


def _is_chlauth_enabled(network: Network, qmgr: str) -> bool:
    return network.attribute(qmgr, "qmgr", qmgr, "CHLAUTH") != "DISABLED"


def matches_pattern(pattern: str, text: str) -> bool:
    return fnmatchcase(text, pattern.replace("[", "[[]").replace("?", "[?]"))


def is_client_channel(network: Network, qmgr: str, channel: str) -> bool:
    return network.channel(qmgr, channel).get(c.CHLTYPE) in CLIENT_CHANNELS


def _rules_for_channel(network: Network, qmgr: str, channel: str) -> list[_RuleDefinition]:
    rows = network.definitions(qmgr, CHLAUTH).values()
    if not rows or not _is_chlauth_enabled(network, qmgr):
        return []
    rules = (_RuleDefinition(row, json.loads(row[c.ATTRIBUTES])) for row in rows)
    enforced = [
        rule
        for rule in rules
        if matches_pattern(rule.profile, channel) and rule.attributes.get("WARN") != "YES"
    ]
    return sorted(enforced, key=_rule_precedence)


def _rule_precedence(rule: _RuleDefinition) -> tuple[object, ...]:
    # The listener applies BLOCKADDR before it knows the channel's name.
    is_after_listener = rule.type != "BLOCKADDR"
    name_generality = ("*" in rule.profile, profile_generality(rule.profile))
    condition_generality = [
        _pattern_generality(unquote_value(rule.attributes.get(keyword, "*")))
        for keyword in RULE_CONDITIONS
    ]
    return is_after_listener, name_generality, RULE_TYPES.index(rule.type), condition_generality


def _pattern_generality(pattern: str) -> tuple[object, ...]:
    distinguished_name_parts = pattern.count("=")
    return pattern == "*", -distinguished_name_parts, "*" in pattern, profile_generality(pattern)


@cached_per_network
def _possible_rules(network: Network, entrance: Entrance) -> list[_Rule]:
    """Return the CHLAUTH rules that may decide a connection, in order. The last always matches."""
    qmgr, channel, remote = entrance
    channel_user = network.attribute(qmgr, "channel", channel, "MCAUSER") or ""
    skipped_types = {"BLOCKUSER"}  # MQ applies these later, to the resulting user.
    skipped_types.add("QMGRMAP" if is_client_channel(network, qmgr, channel) else "USERMAP")
    if network.cipher(network.channel(qmgr, channel)) == "":
        skipped_types.add("SSLPEERMAP")
    rules = []
    for definition in _rules_for_channel(network, qmgr, channel):
        if definition.type in skipped_types:
            continue
        for conditions in _alternative_conditions(definition):
            # The partner's name is the only condition that the files can settle.
            if remote and not matches_pattern(conditions.pop("QMNAME", "*"), remote):
                continue
            rule = _build_rule(definition, conditions, channel_user)
            rules.append(rule)
            if not rule.conditions:
                return rules
    return [*rules, _Rule(user=channel_user)]


def _alternative_conditions(definition: _RuleDefinition) -> list[dict[str, str]]:
    """Return each set of patterns, by keyword, under which a rule applies."""
    attributes = definition.attributes
    if definition.type == "BLOCKADDR":
        return [{"ADDRESS": address} for address in unquote_list(attributes.get("ADDRLIST", ""))]
    return [{key: unquote_value(attributes[key]) for key in among(RULE_CONDITIONS, attributes)}]


def _build_rule(
    definition: _RuleDefinition, conditions: dict[str, str], channel_user: str
) -> _Rule:
    attributes = definition.attributes
    user_source = "NOACCESS" if definition.type == "BLOCKADDR" else attributes.get("USERSRC", "MAP")
    user = unquote_value(attributes.get("MCAUSER", "")) if user_source == "MAP" else channel_user
    return _Rule(
        conditions=tuple(
            (keyword, pattern) for keyword, pattern in conditions.items() if pattern != "*"
        ),
        blocks=user_source == "NOACCESS",
        user=user,
        password_check=attributes.get("CHCKCLNT", ""),
        row=definition.row,
        profile=definition.profile,
    )


def chlauth_key(network: Network, entrance: Entrance) -> Hashable:
    """Return a cache key that is equal for inbound connections with the same CHLAUTH rules."""
    return tuple(_possible_rules(network, entrance))


def _rule_patterns(rule: _Rule) -> dict[str, str]:
    patterns: dict[str, str] = {}
    for keyword, pattern in rule.conditions:
        if not keyword.startswith("SSL"):
            patterns[keyword] = pattern
            continue
        for part in re.split("[,;]", pattern.upper()):
            name, _, value = part.partition("=")
            patterns[f"{keyword} {name.strip()}"] = value.strip()
    return patterns


def _covers(wider: _Rule, narrower: _Rule) -> bool:
    narrower_patterns = _rule_patterns(narrower)
    return all(
        keyword in narrower_patterns and matches_pattern(pattern, narrower_patterns[keyword])
        for keyword, pattern in _rule_patterns(wider).items()
    )


def _may_overlap(one: _Rule, other: _Rule) -> bool:
    patterns = _rule_patterns(one)
    other_patterns = _rule_patterns(other)
    for keyword in patterns.keys() & other_patterns.keys():
        overlap = _addresses_may_overlap if keyword == "ADDRESS" else _patterns_may_overlap
        if not overlap(patterns[keyword], other_patterns[keyword]):
            return False
    return True


def _addresses_may_overlap(one: str, other: str) -> bool:
    if not _IP_ADDRESS.fullmatch(one) or not _IP_ADDRESS.fullmatch(other):
        return True  # A host name can stand for any address.
    # A range is taken to be the whole octet.
    return _patterns_may_overlap(_OCTET_RANGE.sub("*", one), _OCTET_RANGE.sub("*", other))


def _patterns_may_overlap(one: str, other: str) -> bool:
    """Return whether some text could match two patterns, going by what precedes their first *."""
    if "*" not in one and "*" not in other:
        return one == other
    prefix = one.partition("*")[0]
    other_prefix = other.partition("*")[0]
    return prefix.startswith(other_prefix) or other_prefix.startswith(prefix)


@cached_per_network
def _rule_changes(network: Network, entrance: Entrance) -> list[_RuleChange]:
    """Pair each rule that admitted a connection before a change with those that may take over."""
    new_rules = _possible_rules(network, entrance)
    old_rules = []
    if network.before and network.before.channel(entrance.qmgr, entrance.channel):
        old_rules = _possible_rules(network.before, entrance)

    changes = []
    for position, old in enumerate(old_rules):
        if old.blocks:
            continue
        tried_before_old = old_rules[:position]
        for new in new_rules:
            if _covers(new, old):
                changes.append(_RuleChange(old, new))
                break  # No connection of the old rule gets as far as a later one.
            # A connection that an earlier rule decided never reached the old rule.
            if _may_overlap(new, old) and not any(_covers(rule, new) for rule in tried_before_old):
                changes.append(_RuleChange(old, new))
    return changes or [_RuleChange(old=None, new=rule) for rule in new_rules]


def check_chlauth(network: Network, entrance: Entrance) -> ChannelCheck:
    """Return whether CHLAUTH rules block a channel, or may do so, with the rule and the fix."""
    qmgr = entrance.qmgr
    changes = _rule_changes(network, entrance)
    # A blocking rule counts if no rule can admit the channel, or if it replaces one that did.
    all_block = all(change.new.blocks for change in changes)
    blocking = [change.new for change in changes if change.new.blocks and (change.old or all_block)]
    if not blocking:
        could_block = any(rule.blocks for rule in _possible_rules(network, entrance))
        doubts = [*_unseen_rule_doubts(network, qmgr), *_blocked_user_doubts(network, entrance)]
        return ChannelCheck(doubts, is_assumed=could_block)

    is_known_enabled = network.attribute(qmgr, "qmgr", qmgr, "CHLAUTH") or network.is_scripted(qmgr)
    is_certain = bool(all_block and is_known_enabled and has_all_chlauth_rules(network, qmgr))
    return ChannelCheck([_blocked_obstacle(network, entrance, blocking[0], is_certain=is_certain)])


def _blocked_obstacle(
    network: Network, entrance: Entrance, rule: _Rule, *, is_certain: bool
) -> Obstacle:
    qmgr, channel, remote = entrance
    name = rule.row[c.OBJECT]
    verb = "blocks" if is_certain else "may block"
    origin = f" from {remote}" if remote else ""
    text = f"CHLAUTH rule {name} on {qmgr} {verb} channel {channel}{origin}"

    # In a command, `...` stands for a value that the reader must fill in.
    is_client = is_client_channel(network, qmgr, channel)
    caller = {"CLNTUSER": ...} if is_client else {"QMNAME": remote or ...}
    runcheck = commands.display("CHLAUTH", channel, MATCH="RUNCHECK", ADDRESS=..., **caller)
    confirm = f"{runcheck} on {qmgr}"
    if not is_certain:
        fix = f"run {confirm}"
    elif is_client or rule.row[c.SUBTYPE] in ("BLOCKADDR", "SSLPEERMAP"):
        # A QMGRMAP rule would not apply, or would not take precedence.
        fix = f"remove the rule or add one that lets the senders in, and then run {confirm}"
    else:
        allow = commands.command(
            "SET",
            "CHLAUTH",
            channel,
            TYPE="QMGRMAP",
            QMNAME=remote or ...,
            USERSRC="CHANNEL",
            ACTION="REPLACE",
        )
        fix = f"remove the rule, or let the sender in with {allow} on {qmgr}"

    answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN
    evidence = ((rule.row, f"CHLAUTH rule {name}"),)
    is_own_rule = rule.profile == channel
    return Obstacle(answer, "CHLAUTH", qmgr, channel, text, fix, confirm, evidence, is_own_rule)


def _unseen_rule_doubts(network: Network, qmgr: str) -> Iterator[Obstacle]:
    before = network.before
    is_switched_on = (
        before and not _is_chlauth_enabled(before, qmgr) and _is_chlauth_enabled(network, qmgr)
    )
    if is_switched_on and not has_all_chlauth_rules(network, qmgr):
        display = commands.display("CHLAUTH", "*", "ALL")
        text = f"{qmgr} now has CHLAUTH(ENABLED), and its rules are not in the files"
        fix = f"add the output of {display} from {qmgr}"
        yield Obstacle(
            ChannelAnswer.UNKNOWN, "CHLAUTH", qmgr, qmgr, text, fix, f"{display} on {qmgr}"
        )


def _blocked_user_doubts(network: Network, entrance: Entrance) -> Iterator[Obstacle]:
    qmgr, channel, _ = entrance
    before = network.before
    if not before or not is_client_channel(before, qmgr, channel):
        return
    newly_blocked = _blocked_users(network, qmgr, channel) - _blocked_users(before, qmgr, channel)
    if not newly_blocked:
        return
    # With a blank user, a client runs as whoever it names. Any user may be an administrator.
    users = {change.new.user for change in admitting_changes(network, entrance)}
    if "" in users or "*MQADMIN" in newly_blocked or newly_blocked & users:
        names = join_names(map(quote_value, newly_blocked))
        text = f"a CHLAUTH rule on {qmgr} now blocks {names} on channel {channel}"
        check = f"{commands.display('CHSTATUS', channel, 'MCAUSER')} on {qmgr}"
        yield Obstacle(ChannelAnswer.UNKNOWN, "CHLAUTH", qmgr, channel, text, f"run {check}", check)


def _blocked_users(network: Network, qmgr: str, channel: str) -> set[str]:
    if not _is_chlauth_enabled(network, qmgr):
        return set()
    for rule in _rules_for_channel(network, qmgr, channel):
        if rule.type == "BLOCKUSER":
            return set(unquote_list(rule.attributes["USERLIST"])) - NOBODY
    # Scripts leave out MQ's default rule.
    return set() if network.captured(qmgr, "DUMP") else {"*MQADMIN"}


def admitting_changes(network: Network, entrance: Entrance) -> list[_RuleChange]:
    """Return the rules that may admit a connection now, each with the one that did before."""
    return [change for change in _rule_changes(network, entrance) if not change.new.blocks]
