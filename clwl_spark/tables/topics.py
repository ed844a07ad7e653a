"""The tables of `clwl topics`: what a topic design costs, and where its definitions conflict.

Source: Hughson's deck, "Cluster Topics" and "Cluster Topic Hosts". The contract has neither table.
"""

from enum import StrEnum
from typing import Final

from clwl_spark.mq import vocabulary as v
from clwl_spark.tables import columns as c
from clwl_spark.tables.declare import Column, Table, boolean, key, text, word

MEMBERS: Final = "members"
IS_HOST: Final = "is_host"
SUBSCRIBED: Final = "subscribed"
DIRECT_PROXIES: Final = "direct_proxies"
DIRECT_CHANNELS: Final = "direct_channels"
HOST_PROXIES: Final = "topichost_proxies"
HOST_CHANNELS: Final = "topichost_channels"
ATTRIBUTE: Final = "attribute"
VALUE: Final = "value"
CODE: Final = "code"


class ConflictCode(StrEnum):
    """MQ's message for the conflicting definition, and for those that existed before it."""

    NEWER = "AMQ9465"
    EARLIER = "AMQ9466"


TOPIC_COSTS: Final = Table(
    "topic_costs",
    "One row per cluster topic and cluster member, with its load under each CLROUTE",
    (
        key(c.SNAPSHOT_ID, "The snapshot"),
        key(c.CLUSTER, "Cluster that the topic is shared in"),
        key(c.TOPIC, "Name of the topic object"),
        key(c.QMGR, "Cluster member"),
        text(c.TOPICSTR, "TOPICSTR"),
        word(c.CLROUTE, v.ClusterRoute, "CLROUTE as defined"),
        Column(MEMBERS, "bigint", "Number of queue managers in the cluster"),
        boolean(IS_HOST, "True if this queue manager defines the topic"),
        Column(SUBSCRIBED, "bigint", "Topic strings it subscribes to on other members"),
        Column(DIRECT_PROXIES, "bigint", "Proxy subscriptions it holds with CLROUTE(DIRECT)"),
        Column(DIRECT_CHANNELS, "bigint", "Channels to and from it with CLROUTE(DIRECT)"),
        Column(HOST_PROXIES, "bigint", "Proxy subscriptions it holds with CLROUTE(TOPICHOST)"),
        Column(HOST_CHANNELS, "bigint", "Channels to and from it with CLROUTE(TOPICHOST)"),
    ),
)
TOPIC_CONFLICTS: Final = Table(
    "topic_conflicts",
    "One row per cluster topic attribute that differs between the topic's definitions",
    (
        key(c.SNAPSHOT_ID, "The snapshot"),
        key(c.CLUSTER, "Cluster that the topic is shared in"),
        key(c.TOPIC, "Name of the topic object"),
        key(ATTRIBUTE, "MQ's name of the attribute that differs"),
        key(c.QMGR, "Queue manager that holds this definition"),
        text(VALUE, "Value in this definition"),
        word(CODE, ConflictCode, "Message that MQ writes to its error log"),
    ),
)
