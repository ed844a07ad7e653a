"""Whether the user of a receiving channel has the authority that it needs.

Group membership is not in MQ's files. What depends on it is assumed to work, until a change
touches it.

Source: SEMANTICS 11.
"""

from collections.abc import Iterator, Sequence
from itertools import product
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.algorithm.authority import most_specific_profile
from clwl_spark.mq.syntax import quote_value
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import expanded_authorities
from clwl_spark.routing.paths.connections.chlauth import (
    NOBODY,
    Entrance,
    admitting_changes,
    is_client_channel,
)
from clwl_spark.routing.paths.model import ChannelAnswer, ChannelCheck, Obstacle
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.rows import Row
from clwl_spark.tables import AUTHORITIES, QUEUES, SUBSCRIPTIONS
from clwl_spark.tables import columns as c

_PRIVILEGED: Final = frozenset({"", "mqm", "MUSR_MQADMIN", "QMQM"})
"""A blank user is that of the channel's process."""
_ADMINISTRATORS: Final = frozenset({"mqm", "root", "Administrators", "QMQMADM"})


class _Grant(NamedTuple):
    """How far the authority records give a user the permissions that a channel needs.

    Attributes:
        missing: the needed permissions that the user's own records lack.
        groups: (group, needed permission that it has). The user may or may not be a member.
        looks_refused: it seems to be an ordinary user, and no group supplies what is missing.
        rows: the user's own records.
    """

    missing: frozenset[str] = frozenset()
    groups: frozenset[tuple[str, str]] = frozenset()
    looks_refused: bool = False
    rows: tuple[Row, ...] = ()

    @property
    def group_permissions(self) -> set[str]:
        return {permission for _, permission in self.groups}

    def is_less_than(self, old: "_Grant") -> bool:
        """Return whether a user has lost authority since `old`, directly or through a group."""
        relied_on = {(group, needed) for group, needed in old.groups if needed in self.missing}
        return bool(self.missing - old.missing or relied_on - self.groups)


def check_authority(
    network: Network, entrance: Entrance, queues: tuple[str, ...] = ()
) -> ChannelCheck:
    """Check a channel user's authority to put to one of `queues`, or to connect if it is empty.

    The answer is never no, because the user may belong to a group that has the authority.
    """
    if queues and _uses_context(network, entrance):
        # The user is that of each message, so there is nobody to look up.
        is_changed = _now_uses_context(network, entrance)
        doubts = list(changed_user_doubts(network, entrance)) if is_changed else []
        return ChannelCheck(doubts, is_assumed=True)

    grants = {
        change.new.user: _look_up_authority(network, entrance.qmgr, change.new.user, queues)
        for change in admitting_changes(network, entrance)
    }
    suspects = _users_at_risk(network, entrance, queues, grants)
    qmgr = entrance.qmgr
    if queues and not suspects:
        # A change may lead messages to a queue to which no group that can connect may put.
        groups_fall_short = all(
            grant.missing - grant.group_permissions
            and "SETALL" in _look_up_authority(network, qmgr, user, ()).group_permissions
            for user, grant in grants.items()
        )
        if groups_fall_short and _is_newly_reached(network, qmgr, queues[0]):
            suspects = list(grants)
    if not suspects:
        return ChannelCheck(is_assumed=any(grant.missing for grant in grants.values()))
    user = suspects[0]
    return ChannelCheck([_authority_obstacle(entrance, user, grants[user], queues)])


def cluster_command_obstacles(network: Network, entrance: Entrance) -> Sequence[Obstacle]:
    """Check that a CLUSRCVR's user may put the cluster's updates and inquiries."""
    if _uses_context(network, entrance):
        return ()  # These messages then carry the user of the sending queue manager.
    # A user that may not even connect is one fault, which flows report under the same key.
    connecting = check_authority(network, entrance).obstacles
    putting = check_authority(network, entrance, ("SYSTEM.CLUSTER.COMMAND.QUEUE",)).obstacles
    return connecting if connecting and putting else putting


def looks_refused(network: Network, qmgr: str, user: str, queues: tuple[str, ...]) -> bool:
    """Return whether a channel's user seems unable to put to `queues`, or to connect if none."""
    return _look_up_authority(network, qmgr, user, queues).looks_refused


def _users_at_risk(
    network: Network, entrance: Entrance, queues: tuple[str, ...], grants: dict[str, _Grant]
) -> list[str]:
    """Return the users of a channel that seem to lack authority, those who lose some first."""
    # Without a change, the sender is taken to match a rule whose user has the authority.
    suspects = list(grants) if all(grant.looks_refused for grant in grants.values()) else []
    qmgr = entrance.qmgr
    before = network.before
    if not before:
        return suspects
    if queues and network.queue(qmgr, queues[0]) and not before.queue(qmgr, queues[0]):
        return suspects  # The queue is new, so there is no earlier authority to compare with.

    for old_rule, new_rule in admitting_changes(network, entrance):
        if old_rule is None:
            continue
        user = new_rule.user
        old_grant = _look_up_authority(before, qmgr, old_rule.user, queues)
        grant = grants[user]
        if grant.missing and (user != old_rule.user or grant.is_less_than(old_grant)):
            suspects.insert(0, user)
        elif user in suspects and not old_grant.looks_refused:
            suspects.remove(user)  # The change only grants something.
    return suspects


def _is_newly_reached(network: Network, qmgr: str, name: str) -> bool:
    """Return whether a change creates a queue, clusters it, or points a definition at it."""

    def clusters(side: Network) -> set[str]:
        # A queue that is in no cluster has a blank one.
        return {row[c.CLUSTER] for row in side.rows(QUEUES, qmgr, c.QUEUE, name)}

    def referrers(side: Network) -> set[tuple[str, str]]:
        return {
            (row[c.QMGR], row.get(c.RQMNAME, ""))
            for table, column in ((QUEUES, c.RNAME), (QUEUES, c.TARGET), (SUBSCRIPTIONS, c.DEST))
            for row in side.snapshot.lookup(table, column, [name])
            if row[c.QMGR] != qmgr
        }

    before = network.before
    if before is None:
        return False
    return bool(clusters(network) - clusters(before) or referrers(network) - referrers(before))


@cached_per_network
def _look_up_authority(network: Network, qmgr: str, user: str, queues: tuple[str, ...]) -> _Grant:
    """Look up which authorities a user lacks to put to one of `queues`, or to connect if none."""
    if user in _PRIVILEGED:
        return _Grant()
    objtype = "QUEUE" if queues else "QMGR"
    needed = {"PUT", "SETALL"} if queues else {"CONNECT", "SETALL"}
    name = _without_domain(user)
    records = _authority_records(network, qmgr, objtype)

    missing = set(needed)
    groups = set()
    own_rows = []
    for (entity_type, entity), by_profile in records.items():
        for row in _deciding_records(by_profile, queues):
            authorities = (row[c.AUTHORITIES] or "").split(",")
            permissions = expanded_authorities(objtype, authorities) & needed
            if entity_type == "PRINCIPAL" and entity == name:
                missing -= permissions
                own_rows.append(row)
            elif entity_type == "GROUP" and entity not in _ADMINISTRATORS:
                groups |= set(product([entity], permissions))

    # An administrator needs no records, so a user that has some is probably not one.
    is_ordinary = user in NOBODY or any(entity == name for _, entity in records)
    grant = _Grant(frozenset(missing), frozenset(groups), rows=tuple(own_rows))
    return grant._replace(looks_refused=is_ordinary and bool(missing - grant.group_permissions))


def _authority_records(
    network: Network, qmgr: str, objtype: str
) -> dict[tuple[str, str], dict[str, Row]]:
    """Return the authority records by (PRINCIPAL or GROUP, name without domain) and profile."""
    records: dict[tuple[str, str], dict[str, Row]] = {}
    for row in network.rows(AUTHORITIES, qmgr, c.OBJTYPE, objtype):
        if row[c.PROFILE].lower() != "@class":  # That profile only permits creating objects.
            entity = (row[c.ENTITY_TYPE], _without_domain(row[c.ENTITY]))
            records.setdefault(entity, {})[row[c.PROFILE]] = row
    return records


def _without_domain(name: str) -> str:
    return name.partition("@")[0]


def _deciding_records(by_profile: dict[str, Row], queues: Sequence[str]) -> list[Row]:
    """Return an entity's most specific record for each queue, or all of them without queues."""
    if not queues:
        return list(by_profile.values())
    profiles = {most_specific_profile(by_profile, queue) for queue in queues}
    return [by_profile[profile] for profile in profiles if profile is not None]


def _authority_obstacle(
    entrance: Entrance, user: str, grant: _Grant, queues: Sequence[str]
) -> Obstacle:
    qmgr, channel, _ = entrance
    queue = queues[0] if queues else None
    subject = "the queue manager" if queue is None else queue
    permissions = sorted(grant.missing)
    text = (
        f"channel {channel} on {qmgr} runs as {quote_value(user)}, who has no authority record "
        f"with {join_names(permissions)} for {subject}. Unless a group grants that, it fails with "
        "2035"
    )
    selection = {"OBJTYPE": "QUEUE" if queues else "QMGR", "PRINCIPAL": user}
    check = f"{commands.command('DISPLAY', 'ENTAUTH', None, OBJNAME=queue, **selection)} on {qmgr}"
    add = commands.command("SET", "AUTHREC", None, PROFILE=queue, **selection, AUTHADD=permissions)
    fix = f"run {check}. If the authority is missing, run {add} on {qmgr}"
    evidence = tuple(
        (row, f"{user} has {row[c.AUTHORITIES] or 'no authority'}") for row in grant.rows
    )
    return Obstacle(ChannelAnswer.UNKNOWN, "AUTHORITY", qmgr, channel, text, fix, check, evidence)


def changed_user_doubts(network: Network, entrance: Entrance) -> Iterator[Obstacle]:
    """Yield a warning if a change alters an inbound channel's user, CHCKCLNT or PUTAUT."""
    qmgr, channel, _ = entrance
    if effect := _describe_user_change(network, entrance):
        text = f"channel {channel} on {qmgr} may now {effect}"
        check = f"{commands.display('CHSTATUS', channel, 'MCAUSER')} on {qmgr}"
        fix = f"run {check}, and check that the new user can do all that its senders need"
        yield Obstacle(ChannelAnswer.UNKNOWN, "AUTHORITY", qmgr, channel, text, fix, check)


def _describe_user_change(network: Network, entrance: Entrance) -> str:
    is_client = is_client_channel(network, entrance.qmgr, entrance.channel)
    for old, new in admitting_changes(network, entrance):
        if old is None:
            continue
        # A privileged user can do everything, but MQ blocks it on a client channel by default.
        if old.user != new.user and (is_client or new.user not in _PRIVILEGED):
            return f"run as {quote_value(new.user)} instead of {quote_value(old.user)}"
        if is_client and new.password_check not in ("", old.password_check):
            return f"need a password, because of CHCKCLNT({new.password_check})"
    if _now_uses_context(network, entrance):
        return "put as the user of each message, because of PUTAUT"
    return ""


def _uses_context(network: Network, entrance: Entrance) -> bool:
    value = network.attribute(entrance.qmgr, "channel", entrance.channel, "PUTAUT")
    return value in ("CTX", "ALTMCA")


def _now_uses_context(network: Network, entrance: Entrance) -> bool:
    before = network.before
    if not before or not before.channel(entrance.qmgr, entrance.channel):
        return False
    return _uses_context(network, entrance) and not _uses_context(before, entrance)
