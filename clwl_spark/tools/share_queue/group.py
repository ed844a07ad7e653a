"""The inputs of a queue-sharing group simulation, and their TOML file.

Source: IBM's page on shared queues. Where it gives no figures, the defaults are typical orders of
magnitude for a sysplex, and all can be overridden.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from clwl_spark.errors import InputError, UsageError, describe_invalid
from clwl_spark.mq.text.small_files import read_toml

MAX_QUEUE_MANAGERS = 32
"""The maximum number of members in a sysplex."""

_Name = Annotated[str, Field(min_length=1, max_length=48)]
_Share = Annotated[float, Field(ge=0, le=1)]
_Milliseconds = Annotated[float, Field(ge=0, le=3_600_000)]
_Variation = Literal["exponential", "fixed"]


class SharingGroupError(InputError):
    """A queue-sharing group that cannot be simulated."""


class _FrozenModel(BaseModel):
    """An immutable model that rejects unknown keys."""

    model_config = ConfigDict(frozen=True, extra="forbid")


class Member(_FrozenModel):
    """A queue manager of the group.

    Attributes:
        name: the queue manager.
        getters: applications connected to it that get from the queue with wait.
        service_ms: mean time that one of them needs for a message on an idle machine.
        service: whether service times vary (exponential) or are all `service_ms`.
        busy: share of the machine that other work takes, 0 to below 1; service and answers
            take 1 / (1 - busy) times as long.
        local_ms: mean time from a local put to the get by a waiting local getter.
        answer_ms: mean time from a notification to the get by a waiting getter.
    """

    name: _Name
    getters: Annotated[int, Field(ge=0, le=1000)] = 0
    service_ms: Annotated[float, Field(gt=0, le=3_600_000)] = 1.0
    service: _Variation = "exponential"
    busy: Annotated[float, Field(ge=0, lt=1)] = 0.0
    local_ms: _Milliseconds = 0.05
    answer_ms: _Milliseconds = 0.5

    @property
    def slower(self) -> float:
        """The factor by which other load on its machine slows a queue-sharing group member."""
        return 1 / (1 - self.busy)


class Putter(_FrozenModel):
    """An application that puts to the queue.

    Attributes:
        queue_manager: where it is connected: the local queue manager of its puts.
        rate: messages a second.
        arrivals: puts at random times (poisson), or `1 / rate` apart (even).
        persistent: share of its messages that are persistent.
        syncpoint: share of its messages put in syncpoint, whether persistent or not. Their time
            is that of the commit, since nobody can get them earlier.
    """

    queue_manager: _Name
    rate: Annotated[float, Field(gt=0, le=1_000_000)]
    arrivals: Literal["poisson", "even"] = "poisson"
    persistent: _Share = 0.0
    syncpoint: _Share = 0.0

    @property
    def direct_share(self) -> float:
        """The share of an application's puts that can go straight to a waiting local getter.

        These are the nonpersistent ones outside syncpoint.
        """
        return (1 - self.persistent) * (1 - self.syncpoint)


class SharingGroup(_FrozenModel):
    """A queue-sharing group, a shared queue and the applications that use it.

    Attributes:
        name: the queue-sharing group.
        queue: the shared queue.
        queue_managers: its members, each name once.
        putters: the applications that put to the queue.
        notification_ms: time from a list transition to a notified queue manager.
        messages: the number of messages in one run, which ends when all are consumed.
        runs: repetitions, each with its own random numbers.
        seed: chooses the random numbers.
        confidence: level of the intervals, 0.5 to 0.999.
    """

    name: _Name = "QSG1"
    queue: _Name = "SHARED.QUEUE"
    queue_managers: Annotated[
        tuple[Member, ...], Field(min_length=1, max_length=MAX_QUEUE_MANAGERS)
    ]
    putters: Annotated[tuple[Putter, ...], Field(min_length=1, max_length=1000)]
    notification_ms: _Milliseconds = 0.2
    messages: Annotated[int, Field(ge=1, le=10_000_000)] = 1000
    runs: Annotated[int, Field(ge=10, le=1_000_000)] = 1000
    seed: Annotated[int, Field(ge=0, le=2**62)] = 1
    confidence: Annotated[float, Field(ge=0.5, le=0.999)] = 0.95

    @model_validator(mode="after")
    def _check_consistency(self) -> Self:
        names = [member.name for member in self.queue_managers]
        for name in names:
            if names.count(name) > 1:
                raise ValueError(
                    f"queue manager {name} is listed twice in the queue-sharing group: remove "
                    "one of the entries"
                )
        for putter in self.putters:
            if putter.queue_manager not in names:
                raise ValueError(
                    f"a putting application runs on {putter.queue_manager}, which is not a member "
                    f"of queue-sharing group {self.name} ({', '.join(names)}): correct the name, "
                    "or add the queue manager to the group"
                )
        if not any(member.getters for member in self.queue_managers):
            raise ValueError(
                f"no application gets from {self.queue}: add a getting application on at least "
                f"one queue manager in {self.name}"
            )
        return self


def read_group_file(path: Path) -> dict[str, Any]:
    try:
        return read_toml(path)[0]
    except UsageError as error:
        raise SharingGroupError(str(error)) from error


def make_group(entries: Mapping[str, Any], where: str) -> SharingGroup:
    """Build a queue-sharing group from a dict; a SharingGroupError starts with `where`."""
    try:
        return SharingGroup.model_validate(entries)
    except ValidationError as error:
        raise SharingGroupError(f"{where}: {describe_invalid(error.errors()[0])}") from error
