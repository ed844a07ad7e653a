"""Check that a listener runs on the port that a channel calls."""

from collections.abc import Iterator
from dataclasses import replace

from clwl_spark.mq import commands
from clwl_spark.mq.text.lists import join_names
from clwl_spark.routing.paths.connections.pairs import (
    ROUTER_PORT,
    ChannelPair,
    alter_channel,
    starts_with_qmgr,
)
from clwl_spark.routing.paths.model import ChannelAnswer, Obstacle
from clwl_spark.rows import Row
from clwl_spark.tables import columns as c


def check_listener(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a fault if no running listener is known on the port in a channel's CONNAME.

    Most are only possible faults, because a listener that runmqlsr started has no definition.
    """
    old = ends.old
    # A first listener takes nothing from channels that connected without one.
    if old and not old.listeners and old.addresses == ends.addresses:
        return
    listeners = ends.called_listeners
    if not listeners:
        if ends.ports and ends.listeners and ROUTER_PORT not in ends.ports:
            yield _wrong_port_obstacle(ends)
        return

    if any(listener[c.STATUS] == "RUNNING" for listener in listeners):
        return
    called = ends.entrance.qmgr
    listener = listeners[0]
    if listener[c.STATUS] or ends.network.captured(called, "LSSTATUS"):
        text = f"listener {listener[c.LISTENER]} on {called} is not running"
        fix = commands.command("START", "LISTENER", listener[c.LISTENER])
        if not starts_with_qmgr(listener):
            alter = commands.alter("LISTENER", listener[c.LISTENER], TRPTYPE="TCP", CONTROL="QMGR")
            fix += f" and, so that it starts with its queue manager, {alter}"
        yield _listener_doubt(ends, listener, text, f"{fix} on {called}")


def check_changed_listener(ends: ChannelPair) -> Iterator[Obstacle]:
    """Yield a warning if a change removes or restricts the listener that a channel calls."""
    old = ends.old
    # `check_listener` reports a wrong port.
    if not old or (old.called_listeners and ends.listeners and not ends.called_listeners):
        return
    for port, before in old.listeners.items():
        if not old.called_listeners:
            # It is not known which listener the channel uses, so each one counts.
            after = ends.listeners.get(port)
        elif before in old.called_listeners:
            after = next(iter(ends.called_listeners), None)
        else:
            continue
        if after is None:
            loss = f"no longer listens on port {port}"
        elif starts_with_qmgr(before) and not starts_with_qmgr(after):
            loss = "no longer starts with its queue manager"
        elif after[c.IPADDR] and after[c.IPADDR] != before[c.IPADDR]:
            loss = f"now listens only on '{after[c.IPADDR]}'"
        else:
            continue
        listener = after or before
        text = f"listener {listener[c.LISTENER]} on {ends.entrance.qmgr} {loss}"
        fix = f"check that senders still connect, and run {_display_listeners(ends)}"
        yield _listener_doubt(ends, listener, text, fix)
        return


def _wrong_port_obstacle(ends: ChannelPair) -> Obstacle:
    # A firewall can translate the port, unless it used to be the same on this host. If listeners
    # were only removed, runmqlsr may have taken over.
    old = ends.old
    is_certain = (
        old is not None
        and old.called_listeners
        and old.hosts == ends.hosts
        and not ends.listeners.keys() < old.listeners.keys()
    )
    answer = ChannelAnswer.NO if is_certain else ChannelAnswer.UNKNOWN

    open_ports = join_names(map(str, ends.listeners))
    text = f"{ends.caller_and_conname}, but {ends.entrance.qmgr} listens on port {open_ports}"
    corrected = ",".join(f"{address.host}({min(ends.listeners)})" for address in ends.addresses)
    alter = alter_channel(ends.caller, CONNAME=corrected)
    fix = f"{alter}, or start a listener on port {ends.ports[0]}"
    obstacle = ends.obstacle(answer, "PORT", text, fix, ends.caller)
    evidence = (*obstacle.evidence, *_listener_evidence(ends))
    return replace(obstacle, confirm=_display_listeners(ends), evidence=evidence)


def _listener_doubt(ends: ChannelPair, listener: Row, text: str, fix: str) -> Obstacle:
    return Obstacle(
        ChannelAnswer.UNKNOWN,
        cause="LISTENER",
        owner=ends.entrance.qmgr,
        object=listener[c.LISTENER],
        text=text,
        fix=fix,
        confirm=_display_listeners(ends),
        evidence=_listener_evidence(ends),
    )


def _display_listeners(ends: ChannelPair) -> str:
    return f"{commands.display('LSSTATUS', '*', 'PORT')} on {ends.entrance.qmgr}"


def _listener_evidence(ends: ChannelPair) -> tuple[tuple[Row, str], ...]:
    return tuple(
        (listener, f"listener {listener[c.LISTENER]} has PORT({port})")
        for port, listener in ends.listeners.items()
    )
