"""Whether a message on a transmission queue triggers its channel."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

from clwl_spark.mq import commands
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.references import exists
from clwl_spark.rows import Row
from clwl_spark.snapshots.sharing_groups import disposition
from clwl_spark.tables import columns as c

_CHANNEL_INITQ: Final = "SYSTEM.CHANNEL.INITQ"


class TriggerFault(NamedTuple):
    """Why a trigger does not start a channel, or may not, and the command that corrects it.

    `is_in_process` means that the queue's PROCESS is at fault, so the fix clears that attribute.
    """

    text: str
    fix: str = ""
    is_certain: bool = True
    is_misnamed: bool = False
    is_in_process: bool = False


def trigger_fault(network: Network, qmgr: str, xmitq: str, channel: str) -> TriggerFault | None:
    """Return the first reason why a message on a transmission queue may not trigger its channel."""
    if not xmitq:
        display = f"{commands.display('CHANNEL', channel, 'XMITQ')} on {qmgr}"
        return TriggerFault("its transmission queue is not known", display, is_certain=False)
    trigger = _Trigger(network, qmgr, xmitq, channel)
    problem = next(chain(trigger.faults(), trigger.doubts()), None)
    if problem is None:
        return None
    return problem._replace(text=f"{xmitq} {problem.text}", fix=trigger.fix(problem))


@dataclass(frozen=True, slots=True)
class _Trigger:
    network: Network
    qmgr: str
    xmitq: str
    channel: str

    def attribute(self, keyword: str, default: str = "") -> str | None:
        """Return an attribute of the transmission queue; None if it was not captured."""
        return self.network.attribute(self.qmgr, "queue", self.xmitq, keyword, default)

    @property
    def naming_process(self) -> str | None:
        """The PROCESS whose USERDATA names the channel, which applies only without TRIGDATA."""
        return self.attribute("PROCESS") if self.attribute("TRIGDATA") == "" else None

    @property
    def has_priority_threshold(self) -> bool:
        return self.attribute("TRIGMPRI", default="0") not in (None, "0")

    def faults(self) -> Iterator[TriggerFault]:
        trigger_type = self.attribute("TRIGTYPE", default="FIRST")
        if not self.network.queue(self.qmgr, self.xmitq).get(c.TRIGGERED):
            is_captured = self.network.is_scripted(self.qmgr) or trigger_type is not None
            yield TriggerFault("does not trigger it", is_certain=is_captured)
        if trigger_type == "NONE":
            yield TriggerFault("has TRIGTYPE(NONE)")
        initq = self.attribute("INITQ")
        if initq == "":
            yield TriggerFault("has no INITQ")
        if _is_disabled(self.network.queue(self.qmgr, initq or "")):
            yield TriggerFault(f"has INITQ({initq}), which is disabled")
        for keyword, kind in (("INITQ", "queue"), ("PROCESS", "process")):
            name = self.attribute(keyword)
            if name and exists(self.network, self.qmgr, kind, name) is False:
                text = f"has {commands.parameter(keyword, name)}, which is not defined"
                yield TriggerFault(text, is_misnamed=True, is_in_process=kind == "process")
        yield from self._other_channel_faults()

    def _other_channel_faults(self) -> Iterator[TriggerFault]:
        if process := self.naming_process:
            named = self.network.attribute(self.qmgr, "process", process, "USERDATA")
            setting = f"PROCESS({process}) with {commands.parameter('USERDATA', named or '')}"
        else:
            named = self.attribute("TRIGDATA")
            setting = commands.parameter("TRIGDATA", named or "")
        # If neither names a channel, the channel initiator looks for one that serves the queue.
        if named and named != self.channel:
            serves_same_queue = self.network.channel(self.qmgr, named).get(c.XMITQ) == self.xmitq
            yield TriggerFault(
                f"has {setting}", is_misnamed=not serves_same_queue, is_in_process=bool(process)
            )

    def doubts(self) -> Iterator[TriggerFault]:
        doubt = partial(TriggerFault, is_certain=False)
        process = self.naming_process
        if process and self.network.is_secret(self.qmgr, "process", process, "USERDATA"):
            yield doubt(f"has PROCESS({process}), whose USERDATA is not stored", is_in_process=True)
        initq = self.attribute("INITQ")
        if initq and initq != _CHANNEL_INITQ:
            yield doubt(f"has INITQ({initq}), which needs a channel initiator of its own")
        if self.attribute("TRIGTYPE") == "DEPTH":
            yield doubt(f"triggers only at a depth of {self.attribute('TRIGDPTH', default='1')}")
        if self.has_priority_threshold:
            yield doubt(f"triggers only from priority {self.attribute('TRIGMPRI')}")

    def fix(self, problem: TriggerFault) -> str:
        settings = {"TRIGTYPE": "FIRST", "INITQ": _CHANNEL_INITQ, "TRIGDATA": self.channel}
        settings |= disposition(self.network.queue(self.qmgr, self.xmitq))
        if problem.is_in_process:
            settings["PROCESS"] = ""
        priority = 0 if self.has_priority_threshold else None
        command = commands.command(
            "ALTER", "QLOCAL", self.xmitq, "TRIGGER", **settings, TRIGMPRI=priority
        )
        if _is_disabled(self.network.queue(self.qmgr, _CHANNEL_INITQ)):
            command += f" and {commands.alter('QLOCAL', _CHANNEL_INITQ, GET=True, PUT=True)}"
        return f"{command} on {self.qmgr}"


def _is_disabled(queue: Row) -> bool:
    return bool(queue and (queue[c.QGET] or not queue[c.PUT_ENABLED]))
