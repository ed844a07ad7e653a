"""Whether a dynamic queue takes a persistent message, based on its possible model queues.

Source: SEMANTICS P49.
"""

from typing import Final

from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import QueueType, Reason
from clwl_spark.routing.paths.model import Ending, refused_ending, unknown_ending
from clwl_spark.routing.paths.network import Network, cached_per_network
from clwl_spark.tables import QUEUES
from clwl_spark.tables import columns as c

_FOR_APPLICATIONS: Final = ("SYSTEM.DEFAULT.", "SYSTEM.JMS.")
"""MQ's other model queues are for its own components."""
_FIX: Final = "send nonpersistent messages, or create the queue from a model with DEFTYPE(PERMDYN)"


@cached_per_network
def persistence_problem(network: Network, qmgr: str) -> Ending | None:
    """Return the refusal, or the doubt, for a persistent message to one of its dynamic queues."""
    models = [
        row[c.QUEUE]
        for row in network.rows(QUEUES, qmgr, c.QTYPE, QueueType.QMODEL.value)
        if row[c.QUEUE].startswith(_FOR_APPLICATIONS) or not row[c.QUEUE].startswith("SYSTEM.")
    ]
    temporary = [
        model
        for model in models
        if network.attribute(qmgr, "queue", model, "DEFTYPE", default="TEMPDYN") == "TEMPDYN"
    ]
    if not temporary:
        return None
    text = (
        f"dynamic queues from {join_names(temporary)} on {qmgr} have DEFTYPE(TEMPDYN), and take no "
        "persistent messages"
    )
    cause = "TEMPORARY_QUEUE"
    if temporary == models and network.has_all_queues(qmgr):
        return refused_ending(
            qmgr, Reason.PERSISTENT_NOT_ALLOWED, cause, temporary[0], (text, _FIX)
        )
    text += ", but the application may use another model"
    return unknown_ending(qmgr, cause, temporary[0], text, f"unless it does, {_FIX}")
