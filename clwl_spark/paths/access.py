"""Whether CHLAUTH rules let a channel in, and whether its user has the authority that it needs.

Source addresses, certificates and group membership are not in MQ's files. What depends on them is
assumed to work, until a change touches it.

Source: SEMANTICS 11.
"""

import json
import re
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.authority import most_specific_profile, profile_generality
from clwl_spark.mq.syntax import quote_value, unquote_list, unquote_value
from clwl_spark.mq.vocabulary import (
    CHLAUTH,
    CLIENT_CHANNELS,
    RULE_CONDITIONS,
    RULE_TYPES,
    expanded_authorities,
)
from clwl_spark.paths.model import ChannelAnswer, ChannelCheck, Obstacle
from clwl_spark.paths.network import Network, cached_per_network
from clwl_spark.rows import Row
from clwl_spark.tables import AUTHORITIES, QUEUES, SUBSCRIPTIONS
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import join_names

_PRIVILEGED: Final = frozenset({"", "mqm", "MUSR_MQADMIN", "QMQM"})
"""A blank user is that of the channel's process."""
_ADMINISTRATORS: Final = frozenset({"mqm", "root", "Administrators", "QMQMADM"})
_NOBODY: Final = frozenset({"nobody", "NOBODY", "*NOACCESS"})
"""Users that by convention do not exist, or have no authority."""
_IP_ADDRESS: Final = re.compile(r"[\d.*-]+")


class Entrance(NamedTuple):
    """A channel on the queue manager that it connects to. `remote` is blank if it is not known."""

    qmgr: str
    channel: str
    remote: str = ""


@dataclass(frozen=True, slots=True)
class _Rule:
    """A rule that may decide a connection. `conditions` are those that the files cannot settle."""

    conditions: tuple[tuple[str, str], ...] = ()
    blocks: bool = False
    user: str = ""
    password_check: str = ""
    row: Row = field(default_factory=dict, compare=False)


def has_qmgrmap_rules(network: Network, qmgr: str) -> bool:
    """Return whether a queue manager's CHLAUTH rules can treat senders differently by name."""
    return any(x[c.SUBTYPE] == "QMGRMAP" for x in network.definitions(qmgr, CHLAUTH).values())


def has_all_chlauth_rules(network: Network, qmgr: str) -> bool:
    """Return whether the snapshot is known to have all of a queue manager's CHLAUTH rules."""
    is_dumped = network.captured(qmgr, "DUMP") and network.definitions(qmgr, CHLAUTH)
    return bool(is_dumped or network.captured(qmgr, "SCRIPT") or network.captured(qmgr, "CHLAUTH"))


def _is_chlauth_enabled(network: Network, qmgr: str) -> bool:
    return network.attribute(qmgr, "qmgr", qmgr, "CHLAUTH") != "DISABLED"


def matches_pattern(pattern: str, text: str) -> bool:
    """Return whether a text matches a pattern whose only wildcard is *."""
    return fnmatchcase(text, pattern.replace("[", "[[]").replace("?", "[?]"))


def _rules_for_channel(
    network: Network, qmgr: str, channel: str
) -> list[tuple[Row, dict[str, str]]]:
    """Return the enforced CHLAUTH rules that match a channel's name, in MQ's precedence."""
    rows = network.definitions(qmgr, CHLAUTH).values()
    if not (rows and _is_chlauth_enabled(network, qmgr)):
        return []

    def precedence(rule: tuple[Row, dict[str, str]]) -> tuple[object, ...]:
        kind, values = rule[0][c.SUBTYPE], rule[1]
        profile = unquote_value(values["CHLAUTH"])
        patterns = (unquote_value(values.get(x, "*")) for x in RULE_CONDITIONS)
        narrowest = [(x == "*", -x.count("="), "*" in x, profile_generality(x)) for x in patterns]
        order = ("*" in profile, profile_generality(profile), RULE_TYPES.index(kind), narrowest)
        return kind != "BLOCKADDR", *order

    rules = ((x, json.loads(x[c.ATTRIBUTES])) for x in rows)
    matching = (x for x in rules if matches_pattern(unquote_value(x[1]["CHLAUTH"]), channel))
    return sorted((x for x in matching if x[1].get("WARN") != "YES"), key=precedence)


@cached_per_network
def _possible_rules(network: Network, entrance: Entrance) -> list[_Rule]:
    """Return the CHLAUTH rules that may decide a connection, in order. The last always matches."""
    qmgr, channel, remote = entrance
    definition = network.channel(qmgr, channel)
    user = network.attribute(qmgr, "channel", channel, "MCAUSER") or ""
    is_client = definition.get(c.CHLTYPE) in CLIENT_CHANNELS
    skipped = {"BLOCKUSER", "QMGRMAP" if is_client else "USERMAP"}
    skipped |= {"SSLPEERMAP"} if network.cipher(definition) == "" else set()
    found = []
    for row, values in _rules_for_channel(network, qmgr, channel):
        if row[c.SUBTYPE] == "BLOCKADDR":
            conditions = [{"ADDRESS": x} for x in unquote_list(values.get("ADDRLIST", ""))]
        else:
            conditions = [{x: unquote_value(values[x]) for x in RULE_CONDITIONS if x in values}]
        for one in conditions if row[c.SUBTYPE] not in skipped else ():
            if remote and not matches_pattern(one.pop("QMNAME", "*"), remote):
                continue
            source = "NOACCESS" if row[c.SUBTYPE] == "BLOCKADDR" else values.get("USERSRC", "MAP")
            mapped = unquote_value(values.get("MCAUSER", "")) if source == "MAP" else user
            unsettled = tuple(x for x in one.items() if x[1] != "*")
            check = values.get("CHCKCLNT", "")
            found.append(_Rule(unsettled, source == "NOACCESS", mapped, check, row))
            if not unsettled:
                return found
    return [*found, _Rule(user=user)]


def chlauth_key(network: Network, entrance: Entrance) -> Hashable:
    """Return a cache key that is equal for inbound connections with the same CHLAUTH rules."""
    return tuple(_possible_rules(network, entrance))


def _rule_patterns(rule: _Rule) -> dict[str, str]:
    """Return a CHLAUTH rule's match patterns by keyword, with distinguished names split up."""
    parts: dict[str, str] = {}
    for keyword, pattern in rule.conditions:
        if keyword.startswith("SSL"):
            pairs = (x.partition("=") for x in re.split("[,;]", pattern.upper()))
            parts |= {f"{keyword} {name.strip()}": value.strip() for name, _, value in pairs}
        else:
            parts[keyword] = pattern
    return parts


def _covers(one: _Rule, other: _Rule) -> bool:
    """Return whether one CHLAUTH rule matches every connection that another one matches."""
    theirs = _rule_patterns(other)
    return all(
        x in theirs and matches_pattern(y, theirs[x]) for x, y in _rule_patterns(one).items()
    )


def _may_overlap(one: _Rule, other: _Rule) -> bool:
    """Return whether some connection could match both CHLAUTH rules."""
    ours, theirs = _rule_patterns(one), _rule_patterns(other)
    for keyword in ours.keys() & theirs.keys():
        a, b = ours[keyword], theirs[keyword]
        if keyword == "ADDRESS":
            # A host name can stand for any address. A range is taken to be the whole octet.
            if not (_IP_ADDRESS.fullmatch(a) and _IP_ADDRESS.fullmatch(b)):
                continue
            a, b = (re.sub(r"\d+-\d+", "*", x) for x in (a, b))
        short, long = sorted((x.partition("*")[0] for x in (a, b)), key=len)
        if not (long.startswith(short) if "*" in a + b else a == b):
            return False
    return True


@cached_per_network
def _rules_before_and_after(
    network: Network, entrance: Entrance
) -> list[tuple[_Rule | None, _Rule]]:
    """Pair the CHLAUTH rules that may apply to a connection before and after a simulated change.

    In each (old, new), the old rule admitted the connection. It is None if no such rule existed.
    """
    before, now = network.before, _possible_rules(network, entrance)
    old = _possible_rules(before, entrance) if before and before.channel(*entrance[:2]) else []
    pairs: list[tuple[_Rule | None, _Rule]] = []
    for at, was in enumerate(old):
        for rule in () if was.blocks else now:
            if _covers(rule, was):
                pairs.append((was, rule))
                break
            if _may_overlap(rule, was) and not any(_covers(x, rule) for x in old[:at]):
                pairs.append((was, rule))
    return pairs or [(None, x) for x in now]


def check_chlauth(network: Network, entrance: Entrance) -> ChannelCheck:
    """Return whether CHLAUTH rules block a channel, or may do so, with the rule and the fix."""
    qmgr, channel, remote = entrance
    pairs = _rules_before_and_after(network, entrance)
    is_blocked = all(x.blocks for _, x in pairs)
    rule = next((x for was, x in pairs if x.blocks and (was or is_blocked)), None)
    if rule is None:
        has_blocks = any(x.blocks for x in _possible_rules(network, entrance))
        doubts = [*_unseen_rule_doubts(network, qmgr), *_blocked_user_doubts(network, entrance)]
        return ChannelCheck(doubts, is_assumed=has_blocks)
    is_enabled = network.attribute(qmgr, "qmgr", qmgr, "CHLAUTH") or network.is_scripted(qmgr)
    answer = (
        ChannelAnswer.NO
        if is_blocked and is_enabled and has_all_chlauth_rules(network, qmgr)
        else ChannelAnswer.UNKNOWN
    )
    name, origin = rule.row[c.OBJECT], f" from {remote}" if remote else ""
    verb = "blocks" if answer == ChannelAnswer.NO else "may block"
    text = f"CHLAUTH rule {name} on {qmgr} {verb} channel {channel}{origin}"
    is_client = network.channel(qmgr, channel).get(c.CHLTYPE) in CLIENT_CHANNELS
    caller = {"CLNTUSER": ...} if is_client else {"QMNAME": remote or ...}
    check = commands.display("CHLAUTH", channel, MATCH="RUNCHECK", ADDRESS=..., **caller)
    fix = run = f"run {check} on {qmgr}"
    if answer == ChannelAnswer.NO:
        allow = {"TYPE": "QMGRMAP", "QMNAME": remote or ..., "USERSRC": "CHANNEL"}
        command = commands.command("SET", "CHLAUTH", channel, **allow, ACTION="REPLACE")
        fix = f"remove the rule, or let the sender in with {command} on {qmgr}"
        if rule.row[c.SUBTYPE] in ("BLOCKADDR", "SSLPEERMAP") or is_client:
            fix = f"remove the rule or add one that lets the senders in, and then {run}"
    evidence = ((rule.row, f"CHLAUTH rule {name}"),)
    about = (qmgr, channel, text, fix, f"{check} on {qmgr}", evidence)
    return ChannelCheck([Obstacle(answer, "CHLAUTH", *about)])


def _unseen_rule_doubts(network: Network, qmgr: str) -> Iterator[Obstacle]:
    """Yield a warning if a change enables CHLAUTH, and the snapshot may lack some of the rules."""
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
    """Yield a warning if a change makes a BLOCKUSER rule block a user that clients may run as."""
    qmgr, channel, _ = entrance
    before = network.before
    if not before or before.channel(qmgr, channel).get(c.CHLTYPE) not in CLIENT_CHANNELS:
        return

    def blocked(side: Network) -> set[str]:
        if not _is_chlauth_enabled(side, qmgr):
            return set()
        lists = (
            y for x, y in _rules_for_channel(side, qmgr, channel) if x[c.SUBTYPE] == "BLOCKUSER"
        )
        # Scripts leave out MQ's default rule.
        default = "" if side.captured(qmgr, "DUMP") else "*MQADMIN"
        return {*unquote_list(next((x["USERLIST"] for x in lists), default))} - _NOBODY

    added, users = blocked(network) - blocked(before), _possible_users(network, entrance)
    if added and ("" in users or "*MQADMIN" in added or not added.isdisjoint(users)):
        users_text = join_names(map(quote_value, added))
        text = f"a CHLAUTH rule on {qmgr} now blocks {users_text} on channel {channel}"
        check = f"{commands.display('CHSTATUS', channel, 'MCAUSER')} on {qmgr}"
        yield Obstacle(ChannelAnswer.UNKNOWN, "CHLAUTH", qmgr, channel, text, f"run {check}", check)


def _possible_users(network: Network, entrance: Entrance) -> set[str]:
    """Return the MCAUSER values that a channel may run as, given its CHLAUTH rules."""
    return {x.user for _, x in _rules_before_and_after(network, entrance) if not x.blocks}


def changed_user_doubts(network: Network, entrance: Entrance) -> Iterator[Obstacle]:
    """Yield a warning if a change alters an inbound channel's user, CHCKCLNT or PUTAUT."""
    qmgr, channel, _ = entrance
    is_client = network.channel(qmgr, channel).get(c.CHLTYPE) in CLIENT_CHANNELS
    texts = []
    for was, rule in _rules_before_and_after(network, entrance):
        if was is None or rule.blocks:
            continue
        if was.user != rule.user and (is_client or rule.user not in _PRIVILEGED):
            texts.append(f"run as {quote_value(rule.user)} instead of {quote_value(was.user)}")
        elif is_client and rule.password_check not in ("", was.password_check):
            texts.append(f"need a password, because of CHCKCLNT({rule.password_check})")
    if _now_uses_context(network, entrance):
        texts.append("put as the user of each message, because of PUTAUT")
    if texts:
        text = f"channel {channel} on {qmgr} may now {texts[0]}"
        check = f"{commands.display('CHSTATUS', channel, 'MCAUSER')} on {qmgr}"
        fix = f"run {check}, and check that the new user can do all that its senders need"
        yield Obstacle(ChannelAnswer.UNKNOWN, "AUTHORITY", qmgr, channel, text, fix, check)


def _uses_context(network: Network, entrance: Entrance) -> bool:
    """Return whether a channel's PUTAUT makes it put as the user of each message."""
    value = network.attribute(entrance.qmgr, "channel", entrance.channel, "PUTAUT")
    return value in ("CTX", "ALTMCA")


def _now_uses_context(network: Network, entrance: Entrance) -> bool:
    """Return whether a change makes an existing channel put as the user of each message."""
    before = network.before
    if not before or not before.channel(entrance.qmgr, entrance.channel):
        return False
    return _uses_context(network, entrance) and not _uses_context(before, entrance)


class _Grant(NamedTuple):
    """What a user's own records lack, the groups that could supply it, and whether none can."""

    missing: frozenset[str] = frozenset()
    groups: frozenset[tuple[str, str]] = frozenset()
    looks_refused: bool = False
    rows: tuple[Row, ...] = ()

    def is_less_than(self, old: "_Grant") -> bool:
        """Return whether a user has lost authority since `old`, directly or through a group."""
        kept = {x for x in old.groups if x[1] in self.missing}
        return not (self.missing <= old.missing and kept <= self.groups)


@cached_per_network
def _look_up_authority(network: Network, qmgr: str, user: str, queues: tuple[str, ...]) -> _Grant:
    """Look up which authorities a user lacks to put to one of `queues`, or to connect if none."""
    if user in _PRIVILEGED:
        return _Grant()
    objtype, needed = ("QUEUE", {"PUT", "SETALL"}) if queues else ("QMGR", {"CONNECT", "SETALL"})
    records: dict[tuple[str, str], dict[str, Row]] = {}
    for row in network.rows(AUTHORITIES, qmgr, c.OBJTYPE, objtype):
        if row[c.PROFILE].lower() != "@class":
            whose = (row[c.ENTITY_TYPE], row[c.ENTITY].partition("@")[0])
            records.setdefault(whose, {})[row[c.PROFILE]] = row
    name, granted, groups, rows = user.partition("@")[0], set[str](), set(), []
    for (kind, entity), profiles in records.items():
        chosen = {most_specific_profile(profiles, x) for x in queues} if queues else profiles
        for row in (profiles[x] for x in chosen if x is not None):
            permissions = (
                expanded_authorities(objtype, (row[c.AUTHORITIES] or "").split(",")) & needed
            )
            if (kind, entity) == ("PRINCIPAL", name):
                granted |= permissions
                rows.append(row)
            elif kind == "GROUP" and entity not in _ADMINISTRATORS:
                groups |= {(entity, x) for x in permissions}
    missing = frozenset(needed - granted)
    # An administrator needs no records, so a user that has some is probably not one.
    is_ordinary = user in _NOBODY or any(x == name for _, x in records)
    looks_refused = is_ordinary and not missing <= {x for _, x in groups}
    return _Grant(missing, frozenset(groups), looks_refused, tuple(rows))


def check_authority(
    network: Network, entrance: Entrance, queues: tuple[str, ...] = ()
) -> ChannelCheck:
    """Check a channel user's authority to put to one of `queues`, or to connect if it is empty.

    The answer is never no, because the user may belong to a group that has the authority.
    """
    qmgr, before = entrance.qmgr, network.before
    if queues and _uses_context(network, entrance):
        doubts = (
            changed_user_doubts(network, entrance) if _now_uses_context(network, entrance) else ()
        )
        return ChannelCheck([*doubts], is_assumed=True)
    pairs = [x for x in _rules_before_and_after(network, entrance) if not x[1].blocks]
    grants = {x.user: _look_up_authority(network, qmgr, x.user, queues) for _, x in pairs}
    # Without a change, the sender is taken to match a rule whose user has the authority.
    suspects = [*grants] if all(x.looks_refused for x in grants.values()) else []
    is_new = (
        before and queues and network.queue(qmgr, queues[0]) and not before.queue(qmgr, queues[0])
    )
    for was, rule in pairs if not is_new else ():
        if before and was:
            old, new = _look_up_authority(before, qmgr, was.user, queues), grants[rule.user]
            if new.missing and (was.user != rule.user or new.is_less_than(old)):
                suspects.insert(0, rule.user)
            elif rule.user in suspects and not old.looks_refused:
                suspects.remove(rule.user)  # The change only grants something.
    is_ungranted = queues and all(_groups_fall_short(network, qmgr, *x) for x in grants.items())
    if not suspects and is_ungranted and _is_newly_reached(network, qmgr, queues[0]):
        suspects = [*grants]
    if not suspects:
        return ChannelCheck(is_assumed=any(x.missing for x in grants.values()))
    return ChannelCheck([_authority_obstacle(entrance, suspects[0], grants[suspects[0]], queues)])


def _groups_fall_short(network: Network, qmgr: str, user: str, grant: _Grant) -> bool:
    """Return whether a group has a channel's authority to connect, but none has that to put."""
    if grant.missing <= {x for _, x in grant.groups}:
        return False
    return any(x == "SETALL" for _, x in _look_up_authority(network, qmgr, user, ()).groups)


def _is_newly_reached(network: Network, qmgr: str, name: str) -> bool:
    """Return whether a change creates a queue, clusters it, or points a definition at it."""

    def entries(side: Network) -> set[tuple[str, ...]]:
        found: set[tuple[str, ...]] = {
            (x[c.CLUSTER],) for x in side.rows(QUEUES, qmgr, c.QUEUE, name)
        }
        for table, column in ((QUEUES, c.RNAME), (QUEUES, c.TARGET), (SUBSCRIPTIONS, c.DEST)):
            rows = side.snapshot.lookup(table, column, [name])
            found |= {(x[c.QMGR], x.get(c.RQMNAME, "")) for x in rows if x[c.QMGR] != qmgr}
        return found

    return network.before is not None and bool(entries(network) - entries(network.before))


def cluster_command_obstacles(network: Network, entrance: Entrance) -> Sequence[Obstacle]:
    """Check that a CLUSRCVR's user may put the cluster's updates and inquiries."""
    if _uses_context(network, entrance):
        return ()  # These messages then carry the user of the sending queue manager.
    # A user that may not even connect is one fault, which flows report under the same key.
    connecting = check_authority(network, entrance).obstacles
    putting = check_authority(network, entrance, ("SYSTEM.CLUSTER.COMMAND.QUEUE",)).obstacles
    return putting and (connecting or putting)


def _authority_obstacle(
    entrance: Entrance, user: str, grant: _Grant, queues: Sequence[str]
) -> Obstacle:
    """Build the warning that a channel's user may lack authority, with the SET AUTHREC to run."""
    qmgr, channel, _ = entrance
    subject, permissions = queues[0] if queues else "the queue manager", sorted(grant.missing)
    text = (
        f"channel {channel} on {qmgr} runs as {quote_value(user)}, who has no authority record "
        f"with {join_names(permissions)} for {subject}. Unless a group grants that, it fails with "
        "2035"
    )
    about = {"OBJTYPE": "QUEUE" if queues else "QMGR", "PRINCIPAL": user}
    name = queues[0] if queues else None
    check = f"{commands.command('DISPLAY', 'ENTAUTH', None, OBJNAME=name, **about)} on {qmgr}"
    add = commands.command("SET", "AUTHREC", None, PROFILE=name, **about, AUTHADD=permissions)
    fix = f"run {check}. If the authority is missing, run {add}"
    evidence = tuple((x, f"{user} has {x[c.AUTHORITIES] or 'no authority'}") for x in grant.rows)
    return Obstacle(ChannelAnswer.UNKNOWN, "AUTHORITY", qmgr, channel, text, fix, check, evidence)
