"""The API's query parameters. None of them names a file, a module or a setting."""

from typing import Literal

from pydantic import Base64Bytes, BaseModel, ConfigDict, Field

from clwl_spark.mq import vocabulary
from clwl_spark.tools.explain.command import ExplainOptions
from clwl_spark.tools.trace.command import TraceOptions
from clwl_spark.tools.what_if.command import WhatIfOptions
from clwl_spark.tools.what_if.options import SweepTarget


class _Query(BaseModel):
    model_config = ConfigDict(extra="forbid", use_enum_values=True, validate_default=True)


class Period(_Query):
    """The traffic to read. `Explorer.during` applies it, so it is left out of `model_dump`."""

    since: str | None = Field(
        None, exclude=True, description="Read only puts from this timestamp, date or age on."
    )
    until: str | None = Field(None, exclude=True, description="Read only puts before this time.")


class RoutedFlows(Period):
    """The routed messages to draw."""

    cause: str = Field("", description="ID of a cause in /api/traffic. Default: all messages.")
    estimate: bool = Field(
        default=False, description="Follow the period's puts under the latest snapshot instead."
    )
    unfold: bool = Field(default=False, description="Name up to 150 nodes in each column.")
    kind: Literal["", "queue", "topic", "channel", "qmgr", "cluster", "reason"] = Field(
        "", description="Draw only the messages of an object or reason code, and add `selection`."
    )
    name: str = Field("", description="Its name or number.")
    qmgr: str = Field("", description="Only this queue manager's puts to the queue or topic.")
    object_qmgr: str = Field("", description="Object queue manager of those puts.")


class ChartedQueue(Period):
    """The queue whose arrivals to chart."""

    name: str = Field("", description="Default: the queues in which most messages moved or failed.")


class CauseMessages(Period):
    """The messages that met a cause."""

    cause: str = Field(description="ID of a cause in /api/traffic, or late, or waiting.")
    limit: int = Field(100, ge=1, le=100_000, description="Most messages to list.")


class InSnapshot(Period):
    """A question about one snapshot."""

    snapshot: str | None = Field(None, description="Snapshot. Default: the latest valid one.")


class Sweep(InSnapshot):
    """The failures under which to draw the hosts' loads."""

    swept: SweepTarget = Field(SweepTarget.QUEUE_MANAGERS, description="What fails in turn.")
    traffic_times: float = Field(1.0, description="Factor by which to multiply the traffic.")

    def for_what_if(self) -> WhatIfOptions:
        return WhatIfOptions(
            sweep=[self.swept], traffic_times=self.traffic_times, snapshot=self.snapshot
        )


class Named(InSnapshot):
    """One object."""

    name: str = Field(description="Name of the object, or a topic string.")


class Search(InSnapshot):
    """A search by name."""

    text: str = Field("", description="Text that the names contain, in any letter case.")
    kind: Literal["", "qmgr", "queue", "topic", "channel", "cluster", "host", "code", "message"] = (
        Field("", description="Return only names of this kind.")
    )


class PutQuery(InSnapshot):
    """One put."""

    qmgr: str = Field(description="Queue manager that the application is connected to.")
    object_name: str = Field(description="Queue name or topic string.")
    object_qmgr: str = Field("", description="Object queue manager, if the application names one.")
    object_type: vocabulary.ObjectType = Field(
        vocabulary.ObjectType.QUEUE, description="QUEUE or TOPIC."
    )
    via: vocabulary.Via = Field(
        vocabulary.Via.LOCAL, description="CLUSTER if a cluster channel makes the put."
    )
    bind: vocabulary.Bind = Field(
        vocabulary.Bind.AS_Q_DEF, description="Bind option of the MQOPEN."
    )

    def for_explain(self) -> ExplainOptions:
        return ExplainOptions(**self.model_dump(include=set(PutQuery.model_fields)))

    def for_trace(self) -> TraceOptions:
        return TraceOptions(**self.model_dump(include=set(PutQuery.model_fields)))


class Changes(InSnapshot):
    """Changes to simulate."""

    change: list[str] = Field(
        min_length=1,
        max_length=100,
        description="MQSC command, as for clwl what-if --change. May be repeated.",
    )

    def for_what_if(self, method: str = "plans") -> WhatIfOptions:
        return WhatIfOptions(change=tuple(self.change), snapshot=self.snapshot, method=method)


class TimedChanges(Changes):
    """Changes to all snapshots of a period."""

    start: str | None = Field(None, description="Apply them from this timestamp or time of day on.")
    end: str | None = Field(None, description="Undo them at this timestamp or time of day.")

    def for_history(self) -> WhatIfOptions:
        return WhatIfOptions(**self.model_dump(), method="history")


class ChangedPut(PutQuery, Changes):
    """One put, before and after some changes."""


class AfterChanges(InSnapshot):
    """A question about one snapshot, after any changes to it."""

    change: list[str] = Field(
        [], max_length=100, description="Change to apply first, as for clwl what-if --change."
    )


class ChangedObject(Named, AfterChanges):
    """One object, after any changes."""


class RoundTrip(PutQuery, AfterChanges):
    """One put and its replies."""

    length: int = Field(0, ge=0, description="Message length in bytes; 0 = unknown.")
    reply_to: str = Field("", description="ReplyToQ. If it is set, the replies are followed too.")
    reply_to_qmgr: str = Field("", description="ReplyToQMgr, if the application sets it.")

    def for_trace(self) -> TraceOptions:
        return TraceOptions(**self.model_dump(exclude={"change"}))


class Used(Named):
    """An object that flows can use."""

    kind: Literal["queue", "channel", "qmgr"] = Field(description="Kind of the object.")
    possible: bool = Field(
        default=False, description="Include puts that have no recorded messages."
    )


class Flows(AfterChanges):
    """The flows to draw."""

    kind: Literal["", "queue", "topic", "channel", "qmgr", "cluster", "reason", "cause"] = Field(
        "", description="Kind of the selection. Default: all flows, or all that the changes move."
    )
    name: str = Field("", description="Its name, its reason code, or its rank among the causes.")
    unfold: bool = Field(default=False, description="Name up to 150 nodes in each column.")


class Code(_Query):
    """A code that MQ reports."""

    name: str = Field(description="Reason code, such as 2085, or message ID, such as AMQ9202E.")


class Upload(_Query):
    """One file."""

    name: str = Field(min_length=1, max_length=255, description="Label for the file's evidence.")
    content: Base64Bytes = Field(description="The file's bytes, in Base64.")


class Evidence(InSnapshot):
    """Logs, stack traces, dead letters or anything else that clwl diagnose reads."""

    files: list[Upload] = Field(min_length=1, max_length=200, description="The evidence.")
    qmgr: str = Field("", description="Queue manager of the files that do not name theirs.")


class Changeable(AfterChanges):
    """The objects to suggest changes for."""

    qmgr: str = Field("", description="Queue manager.")
    queue: str = Field("", description="A queue on it.")
    channel: str = Field("", description="A channel to it.")
    sender: str = Field("", description="Queue manager at the sending end of the channel.")
    weight: int | None = Field(None, ge=1, le=99, description="CLWLWGHT to suggest.")


class Script(InSnapshot):
    """An MQSC script to review."""

    text: str = Field(description="The commands.")
    qmgr: str = Field("", description="Where they run, unless the text names its queue managers.")


class Message(_Query):
    """One message."""

    message: str = Field(description="QM:PUT_SEQ, a message ID, or the value of a kept column.")


class SnapshotPair(Period):
    """Two snapshots to compare."""

    before: str = Field(description="The snapshot to compare with.")
    after: str = Field(description="The snapshot that may have changed.")
