"""Whether a channel can start, and whether it can put a message.

`can_start` and `can_put` answer yes, no or unknown, with the evidence. A channel that is RUNNING
outweighs its definitions, except for a fault that a change introduces: it keeps its old definitions
only until it restarts. After a change, whatever the files cannot confirm is unknown too.

Source: SEMANTICS 11.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from clwl_spark.mq.vocabulary import SCTQ, ObjectType
from clwl_spark.routing.paths.connections.authority import changed_user_doubts, check_authority
from clwl_spark.routing.paths.connections.chlauth import Entrance, check_chlauth, has_qmgrmap_rules
from clwl_spark.routing.paths.connections.connames import (
    check_changed_address,
    check_loopback,
    check_retried_address,
)
from clwl_spark.routing.paths.connections.idle_senders import (
    check_channel_is_started,
    check_server_trigger,
)
from clwl_spark.routing.paths.connections.listeners import check_changed_listener, check_listener
from clwl_spark.routing.paths.connections.negotiation import check_cipher, check_seqwrap
from clwl_spark.routing.paths.connections.pairs import ChannelPair, Connection, connection_statuses
from clwl_spark.routing.paths.connections.receivers import check_channel_pair
from clwl_spark.routing.paths.model import (
    ANY_QUEUE,
    ChannelAnswer,
    ChannelCheck,
    Obstacle,
    Put,
    without_causes,
)
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.tables import columns as c

NEGOTIATED: Final = ("CHLAUTH", "SEQWRAP", "SSLCIPH")
"""The faults that MQ looks for only when a channel connects."""


@cached_per_network
def can_start(network: Network, connection: Connection) -> ChannelCheck:
    """Return whether the definitions let a channel start, whatever its status is now."""
    if connection.is_automatic and connection.qmgr:
        return _can_cluster_sender_start(network, connection)
    return _run_checks(network, connection, _CHECKS)


def _can_cluster_sender_start(network: Network, connection: Connection) -> ChannelCheck:
    # All senders use the CLUSRCVR's attributes, so these are checked only once, without a sender.
    check = can_start(network, connection._replace(qmgr=""))

    # Only a QMGRMAP rule can give this sender other access than the rest.
    before = network.before
    dest = connection.dest
    if has_qmgrmap_rules(network, dest) or (before and has_qmgrmap_rules(before, dest)):
        access = _run_checks(network, connection, checks=())
        common = without_causes(check.obstacles, "CHLAUTH", "AUTHORITY")
        check = ChannelCheck([*common, *access.obstacles], access.is_assumed)

    # Without a change, a running channel disproves the faults.
    if (
        check.obstacles
        and not network.before
        and "RUNNING" in connection_statuses(network, connection)
    ):
        return ChannelCheck()
    return check


def can_put(network: Network, connection: Connection, put: Put) -> ChannelCheck:
    """Check whether a receiving channel's user may put a message; the result has any warnings."""
    if put.object_type == ObjectType.TOPIC or put.object_name == ANY_QUEUE:
        return ChannelCheck()
    dest = connection.dest
    queues = [put.object_name]
    is_in_transit = put.object_qmgr not in ("", dest) or not network.queue(dest, put.object_name)
    if is_in_transit:
        # Which of these MQ checks for a message in transit depends on qm.ini.
        alias = network.queue(dest, put.object_qmgr)
        others = (put.object_qmgr, alias.get(c.XMITQ), alias.get(c.RQMNAME), SCTQ)
        queues += [name for name in others if name]
    entrance = Entrance(dest, connection.channel, remote=connection.qmgr)
    return check_authority(network, entrance, tuple(queues))


_Check = Callable[[ChannelPair], Iterator[Obstacle]]


def _run_checks(network: Network, connection: Connection, checks: Sequence[_Check]) -> ChannelCheck:
    # A channel that is RUNNING disproves most faults, except those that a change introduces.
    earlier = ChannelPair(network.before, connection) if network.before else None
    ends = ChannelPair(network, connection, earlier)
    check = _check_definitions(ends, checks)
    if not check.obstacles and not check.is_assumed:
        return check

    # A simulated START CHANNEL proves nothing, so the captured status must be RUNNING too.
    captured = connection_statuses(Network(network.snapshot.unedited), connection)
    if "RUNNING" in ends.statuses & captured:
        disproved = _check_definitions(earlier, checks).obstacles if earlier else check.obstacles
        lasting_causes = {"NO_RECEIVER"}
        if "RETRYING" in ends.statuses:
            # A neighbour on the same machine does reach localhost, while others retry.
            lasting_causes.add("LOCALHOST")
        remaining = [
            obstacle
            for obstacle in check.obstacles
            if obstacle not in disproved or obstacle.cause in lasting_causes
        ]
        check = ChannelCheck(remaining)
    certain_first = sorted(
        check.obstacles, key=lambda obstacle: obstacle.answer != ChannelAnswer.NO
    )
    return check._replace(obstacles=certain_first)


def _check_definitions(ends: ChannelPair, checks: Sequence[_Check]) -> ChannelCheck:
    obstacles = [obstacle for check in checks for obstacle in check(ends)]
    # A port that is certainly wrong explains the unknown address.
    if any(
        obstacle.cause == "PORT" and obstacle.answer == ChannelAnswer.NO for obstacle in obstacles
    ):
        obstacles = without_causes(obstacles, "ADDRESS")
    if not ends.receiver:
        return ChannelCheck(obstacles)

    connection = ends.connection
    receiving_end = Entrance(connection.dest, connection.channel, remote=connection.qmgr)
    security = [check_chlauth(ends.network, ends.entrance)]
    if connection.qmgr or connection.is_automatic:
        security.append(check_authority(ends.network, receiving_end))
    else:
        obstacles += changed_user_doubts(ends.network, receiving_end)
    for result in security:
        obstacles += result.obstacles
    return ChannelCheck(obstacles, is_assumed=any(result.is_assumed for result in security))


_CHECKS: Final = (
    check_channel_pair,
    check_cipher,
    check_seqwrap,
    check_loopback,
    check_listener,
    check_changed_listener,
    check_changed_address,
    check_retried_address,
    check_channel_is_started,
    check_server_trigger,
)
"""The checks of a channel's definitions, in the order in which their faults are reported."""
