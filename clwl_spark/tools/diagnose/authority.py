"""Explain what a queue manager denied: who, on which object, and the narrowest grant.

In an event's `values`, `name` is the user, `login` is the user ID that a client supplied, and
`partner` is the remote queue manager.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import Any, Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.mq.evidence.catalog import Meaning, fill_template
from clwl_spark.mq.evidence.error_logs import LogEvent, format_log_time
from clwl_spark.routing.paths.findings import Depth, Finding, Impact
from clwl_spark.rows import group_by

NOT_AUTHORIZED: Final = 2035

# The permissions that applications need to send and receive messages.
_MESSAGING: Final = frozenset(
    "connect put get browse pub sub resume passid passall setid setall altusr".split()  # noqa: SIM905
)
# The queues of administration and monitoring tools.
_TOOLING: Final = ("SYSTEM.ADMIN.COMMAND.", "SYSTEM.MQEXPLORER.", "SYSTEM.MQSC.", "SYSTEM.REST.")
_MAX_OBJECTS_LISTED: Final = 3
_GROUP_NOTE: Final = (
    " On AIX and Linux, PRINCIPAL grants it to the user's primary group by default."
)


class _Denial(NamedTuple):
    """The cause of some log entries. `name` is the object or the channel."""

    qmgr: str
    kind: str
    user: str
    name: str


def denial_subject(qmgr: str, name: str, user: str = "") -> tuple[str, ...]:
    """Return the key by which findings about the same authority failure (2035) are merged.

    `name` is the denied object: '' for a connect, and * if it is unknown.
    """
    return "denied", qmgr, name, user


def channel_subjects(qmgr: str, channel: str) -> tuple[tuple[str, ...], ...]:
    return (("status", qmgr, channel), ("channel", channel)) if channel else ()


def merged_values(events: Iterable[LogEvent]) -> dict[str, str]:
    """Merge the fields of log events. Those of a later item win."""
    values: dict[str, str] = {}
    for event in events:
        values.update(event.values)
    return values


def authority_findings(
    events: Iterable[LogEvent], is_old: Callable[[LogEvent], bool]
) -> Iterator[Finding]:
    """Yield a finding per user and access denied in the error logs. Old ones are only suspected."""
    for denial, group in _group_by_cause(events).items():
        # A group's first event is the cause, and entries of other kinds only follow from it.
        alike = [event for event in group if event.meaning.kind == group[0].meaning.kind]
        latest = max(alike, key=lambda event: event.order)
        # The fields of the latest entry win.
        values = merged_values([*reversed(group), latest])
        values |= {"qmgr": denial.qmgr, "name": denial.user}

        finding = _denial_finding(denial, group, latest.meaning, values)
        if latest.meaning.kind == "not-authorized":
            finding = _with_grants(finding, denial.user, alike)
        elif denial.kind == "chlauth":
            finding = replace(finding, confirm=_runcheck_command(values) or finding.confirm)

        # A risk affects only tools, so its age does not matter, and it explains no failed call.
        if finding.impact != Impact.RISK:
            # A denial may be over if its latest entry is old or has no time.
            time, _ = latest.order
            if not time or is_old(latest):
                finding = replace(finding, impact=Impact.SUSPECTED, established=False)
                if time:
                    note = f"The log shows no such entry after {format_log_time(time)}."
                    finding = replace(finding, summary=f"{finding.summary} {note}")
            finding = _with_subjects(finding, denial, values)
        yield finding


def _is_connect(denial: _Denial, values: dict[str, str]) -> bool:
    """Return whether a denial is of the connection, and not of access to an object."""
    # Only "not-authorized" names an object. The other kinds, such as a CHLAUTH rule or a wrong
    # password, refuse the connection. A tool's denial has no object, so it counts as one of those.
    return denial.kind != "not-authorized" or values.get("type") == "qmgr"


def _denial_finding(
    denial: _Denial, events: Sequence[LogEvent], meaning: Meaning, values: dict[str, str]
) -> Finding:
    qmgr, kind, user, name = denial
    # The finding names the user if a connection was denied, and otherwise the object or the
    # channel.
    subject = user if _is_connect(denial, values) and kind != "chlauth" else name
    # The denial is harm only if the log identifies who was denied. For CHLAUTH, that must be a
    # partner queue manager, because a rule that blocks a client may be keeping a stranger out.
    identity = values.get("partner") if kind == "chlauth" else user
    return Finding(
        kind,
        qmgr,
        subject or user or values.get("host", ""),
        fill_template(meaning.summary, values),
        fill_template(meaning.fix, values),
        Impact.HARM if identity else Impact.SUSPECTED,
        established=kind != "user-rejected",  # That entry does not say why it was rejected.
        confirm=fill_template(meaning.confirm, values),
        evidence=tuple(event.evidence for event in events),
        entries=sum(event.count for event in events),
        may_be_deliberate=kind in ("chlauth", "not-authorized", "tool-not-authorized"),
        depth=Depth.ERROR,
    )


def _with_subjects(finding: Finding, denial: _Denial, values: dict[str, str]) -> Finding:
    """Return a denial's finding with the keys by which related findings are merged into it.

    Those are the findings about the failed calls (2035) and the channel that the denial explains.
    An application's log may lack the queue manager, the object or the user, so there is also a key
    for every combination with those left out.
    """
    users = {"", denial.user, values.get("login", "")}
    targets = ("" if _is_connect(denial, values) else denial.name, "*")
    call_keys = [denial_subject(*names) for names in product({denial.qmgr, ""}, targets, users)]
    channel_keys = channel_subjects(denial.qmgr, values.get("channel", ""))
    # Findings of one kind that share `subjects` are merged. A denial that names a user has none, so
    # that two users of one channel keep separate findings.
    return replace(
        finding, subjects=() if denial.user else channel_keys, explains=(*call_keys, *channel_keys)
    )


def _group_by_cause(events: Iterable[LogEvent]) -> dict[_Denial, list[LogEvent]]:
    """Group logged authority failures by cause. One rejected connection can log three entries."""
    newest_first = sorted(events, key=lambda event: event.order, reverse=True)
    # These entries only follow from another, whose group must exist by then.
    sequels = ("AMQ9557", "AMQ5540")
    sequels_last = sorted(newest_first, key=lambda event: event.message_id.startswith(sequels))

    return group_by(sequels_last, _DeniedConnections().cause_of)


class _DeniedConnections:
    """Remembers the latest denied connections, for the log entries that follow from them."""

    def __init__(self) -> None:
        self._by_user: dict[tuple[str, str], _Denial] = {}
        self._by_minute: dict[tuple[str, str, str], _Denial] = {}

    def cause_of(self, event: LogEvent) -> _Denial:
        """Return the denial under which a log entry is to be grouped.

        An entry that only follows from a denied connection, such as a rejected user, gets that
        connection's denial. Any other entry gets its own, which is remembered if it is of a
        connection.
        """
        denial = _own_denial(event)
        time, _ = event.order
        # The first 16 characters of an ISO timestamp end with the minute.
        minute_key = (event.qmgr, denial.kind, time[:16])
        if denial.kind == "user-rejected":
            logins = filter(None, (event.values.get("login"), denial.user))
            earlier = (self._by_user.get((event.qmgr, login)) for login in logins)
            return next(filter(None, earlier), denial)
        if denial.kind == "password-missing" and not denial.user:
            return self._by_minute.get(minute_key, denial)  # Only its time can match it.

        if denial.kind.startswith("password") or "connect" in _permissions(event):
            self._by_user.setdefault((event.qmgr, denial.user), denial)
            self._by_minute.setdefault(minute_key, denial)
        return denial


def _own_denial(event: LogEvent) -> _Denial:
    """Return the denial that a log entry states, without looking at other entries.

    All failures of one user that affect only administration tools give the same denial, whatever
    the object, so that they become a single finding.
    """
    kind = event.meaning.kind
    user = event.values.get("name", "")
    if kind == "not-authorized" and _affects_only_tools(event):
        return _Denial(event.qmgr, "tool-not-authorized", user, "")
    name = event.values.get("channel" if kind == "chlauth" else "queue", "")
    return _Denial(event.qmgr, kind, user, name)


def _permissions(event: LogEvent) -> set[str]:
    return set(filter(None, event.values.get("permissions", "").split("/")))


def _affects_only_tools(event: LogEvent) -> bool:
    """Return whether a logged authority failure affects only administration or monitoring.

    That is so if no missing permission is needed for messaging, or if the queue is one of the
    tools' own.
    """
    missing = _permissions(event)
    # JMS inquires about the queue manager and its queues, and fails if it may not.
    is_administration = bool(missing) and missing.isdisjoint(_MESSAGING) and missing != {"inq"}
    return is_administration or event.values.get("queue", "").startswith(_TOOLING)


def _missing_permissions(events: Sequence[LogEvent]) -> dict[tuple[str, str], set[str]]:
    """Collect the permissions that log entries report as missing, by object name and type."""
    # Old entries do not state the object's type.
    types = {
        event.values.get("queue", ""): event.values["type"]
        for event in events
        if "type" in event.values
    }
    missing: dict[tuple[str, str], set[str]] = defaultdict(set)
    for event in events:
        name = event.values.get("queue", "")
        kind = event.values.get("type") or types.get(name, "")
        missing[name, kind] |= _permissions(event)
    return missing


def _describe_lack(name: str, kind: str, permissions: set[str]) -> str:
    listed = ", ".join(sorted(permissions)).upper()
    target = f"queue manager {name}" if name and kind == "qmgr" else name or "an object"
    return f"{listed} authority for {target}".lstrip()


def _with_grants(finding: Finding, user: str, events: Sequence[LogEvent]) -> Finding:
    """Add a user's missing permissions, and SET AUTHREC commands for them, to a 2035 finding."""
    missing = _missing_permissions(events)
    requested = set[str]().union(*missing.values())
    objects = sorted(missing)[:_MAX_OBJECTS_LISTED]
    lacks = "; ".join(_describe_lack(name, kind, missing[name, kind]) for name, kind in objects)
    if len(missing) > len(objects):
        lacks += f"; and authority for {len(missing) - len(objects):,} more"
    who = f"User {user}" if user else "A user"
    summary = f"{who} lacks {lacks}, so its calls fail with 2035."
    fix = _grant_advice(user, missing, requested)

    # Lower the impact if the denial may not stop any message.
    impact = finding.impact
    if finding.kind == "tool-not-authorized":
        impact = Impact.RISK
        summary += " This affects administration or monitoring, not messages."
    elif requested == {"inq"}:
        impact = Impact.SUSPECTED
        summary += " This stops a JMS application, but it may be only a monitoring tool."
    elif not requested:
        impact = Impact.SUSPECTED
        fix += " The EXPLANATION of the entry lists the permissions."

    name, kind = min(missing)
    confirm = commands.display(
        "ENTAUTH", PRINCIPAL=user or ..., **_name_and_type("OBJNAME", name, kind)
    )
    return replace(finding, summary=summary, fix=fix + _GROUP_NOTE, impact=impact, confirm=confirm)


def _grant_advice(user: str, missing: dict[tuple[str, str], set[str]], requested: set[str]) -> str:
    """Advise how to grant what is `missing`. `requested` has the permissions of all objects."""
    objects = sorted(missing)[:_MAX_OBJECTS_LISTED]
    first_name, first_kind = objects[0]
    # The obvious grant is too wide for two of MQ's own objects, so those get other advice.
    if first_name.startswith("SYSTEM.CLUSTER.TRANSMIT.") and "put" in requested:
        return (
            "Authority for this queue would allow puts to every queue in the cluster. Instead, "
            "define a local alias for the cluster queue, make the application open it, and run "
            f"{_grant_command(user, '', 'queue', requested)} for the alias."
        )
    if first_name == "SYSTEM.BASE.TOPIC":
        return (
            "Authority for this topic would cover the whole topic tree. Instead, define a topic "
            "object for the application's topic string, and run "
            f"{_grant_command(user, '', first_kind, requested)}."
        )
    grants = [_grant_command(user, name, kind, missing[name, kind]) for name, kind in objects]
    return f"If the access is intended, run {' and '.join(grants)}."


def _name_and_type(keyword: str, name: str, kind: str) -> dict[str, Any]:
    """Return the MQSC parameters that name an object and its type in an authority command.

    A value that is not known is `...`, which the user must fill in.
    """
    return {keyword: None if kind == "qmgr" else name or ..., "OBJTYPE": kind.upper() or ...}


def _grant_command(user: str, name: str, kind: str, permissions: set[str]) -> str:
    """Build the SET AUTHREC command that grants a user permissions on an object."""
    added = sorted(permission.upper() for permission in permissions)
    attributes = _name_and_type("PROFILE", name, kind) | {
        "PRINCIPAL": user or ...,
        "AUTHADD": added or ...,
    }
    return commands.command("SET", "AUTHREC", None, **attributes)


def _runcheck_command(values: dict[str, str]) -> str:
    """Build DISPLAY CHLAUTH MATCH(RUNCHECK) for a logged channel and host; '' without them."""
    if not (values.get("channel") and values.get("host")):
        return ""
    address = values["host"].rpartition("(")[2].strip(" )")  # As in `depot (192.0.2.7)`.
    # The check takes the remote queue manager of a message channel, or else the user of a client.
    # `...` is a value that the user must fill in.
    partner = values.get("partner")
    user = None if partner else values.get("name") or ...
    return commands.display(
        "CHLAUTH",
        values["channel"],
        MATCH="RUNCHECK",
        ADDRESS=address,
        QMNAME=partner,
        CLNTUSER=user,
    )
