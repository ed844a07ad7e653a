"""What definitions and traffic add to a diagnosis. Without them, no engine is loaded."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import product
from typing import TYPE_CHECKING, Any, NamedTuple

from clwl_spark.routing.paths.findings import Applications, Finding
from clwl_spark.routing.paths.model import Put
from clwl_spark.routing.paths.verdicts import percent
from clwl_spark.rows import json_list
from clwl_spark.tools.diagnose.failures import Failure, FindStored, none_stored
from clwl_spark.tools.diagnose.logs import ChannelLookup, StatusLookup
from clwl_spark.tools.diagnose.result import Diagnosis, Examined, Guesses

if TYPE_CHECKING:
    from clwl_spark.routing.paths.engine import Paths
    from clwl_spark.tools.shared.host_shares import HostShares


class SplitDestination(NamedTuple):
    """A queue, its share of a put's messages, and the rule that leaves it out, if one does."""

    qmgr: str
    queue: str
    share: float
    why: str = ""


@dataclass(frozen=True, slots=True)
class PutSplit:
    """Where the messages of one put are predicted to arrive, largest share first.

    Attributes:
        destinations: with the shares that the weights imply.
        messages: how many of the put's messages were routed; 0 without traffic.
        routed: their shares, by queue manager. `is_skewed` means that they miss the weights.
        is_simulated: they were routed from an empty history, and are not the stored outcomes.
        binding_notes: the hops whose shares are those of opens.
        recorded: the shares that MQ recorded.
        verdict: whether those fit, as in `conform`; None without records. `why` it cannot be told.
        after_fix: the routed shares after `fix_commands`, which `what-if --change` takes.
        shares: the put's rows of `host_shares` in the period; None without a lake.
    """

    put: Put
    destinations: Sequence[SplitDestination]
    is_publication: bool = False
    messages: int = 0
    routed: Mapping[str, float] = field(default_factory=dict)
    is_skewed: bool = False
    recorded: Mapping[str, float] = field(default_factory=dict)
    after_fix: Mapping[str, float] = field(default_factory=dict)
    fix_commands: Sequence[str] = ()
    verdict: str | None = None
    why: str = ""
    is_simulated: bool = False
    binding_notes: Sequence[str] = ()
    shares: "HostShares | None" = None

    @property
    def notes(self) -> list[str]:
        """What the shares assume."""
        if not self.is_simulated:
            return list(self.binding_notes)
        simulated = (
            "The routed shares are simulated from an empty balancing history, because no stored "
            "paths show this split."
        )
        return [simulated, *self.binding_notes]

    @property
    def text(self) -> str:
        """The predicted split, and whether MQ's records fit it."""
        why = f" ({self.why})" if self.why else ""
        verdict = f" Compared with MQ's records: {self.verdict}{why}." if self.verdict else ""
        return self._predicted_text() + verdict

    def _predicted_text(self) -> str:
        """One sentence on how a put's messages are divided among their destination queues."""
        shares = [round(destination.share, 6) for destination in self.destinations]
        arriving = sum(destination.share for destination in self.destinations)
        subject = f"Messages from {self.put.qmgr} to {self.put.target}"
        if not arriving:
            return f"{subject} are not known to arrive anywhere."
        if self.is_publication:
            who = "each subscriber" if all(shares) else "only some subscribers"
            return f"{subject} are copied to {who}."
        if round(arriving, 6) < 1:
            return f"{subject} are known to arrive in only {percent(arriving)} of cases."
        # The largest share is first.
        if shares[0] == 1:
            return f"{subject} all go to {self.destinations[0].qmgr}."
        if self.is_skewed:
            return f"{subject} are not split as the weights imply."
        how = "evenly" if len(set(shares)) == 1 else "unevenly"
        # Next to MQ's records, say that this is only the prediction.
        basis = " by the weights" if self.recorded else ""
        return f"{subject} are split {how}{basis}."

    def to_json(self) -> dict[str, Any]:
        """Return the put and each destination's share of its messages, for JSON output."""
        others = {"routed": self.routed, "recorded": self.recorded, "after_fix": self.after_fix}
        destinations = [destination._asdict() for destination in self.destinations]
        for row, (key, shares) in product(destinations, others.items()):
            # A share that is not known is None.
            row[key] = shares.get(row["qmgr"], 0.0) if shares else None
        return {
            **self.put.to_json(),
            "text": self.text,
            "verdict": self.verdict,
            "destinations": destinations,
            "messages": self.messages,
            "fix_commands": [*self.fix_commands],
            "is_simulated": self.is_simulated,
            "notes": self.notes,
            "shares": json_list(self.shares.rows) if self.shares else [],
        }


@dataclass(frozen=True, kw_only=True)
class PutDiagnosis(Diagnosis):
    """A diagnosis of one put. The findings that affect the put are first."""

    split: PutSplit

    def to_json(self) -> dict[str, Any]:
        return {**super().to_json(), "split": self.split.to_json()}


@dataclass(frozen=True)
class Estate:
    """The results of examining a snapshot and traffic. The default is for having neither.

    Attributes:
        found: the snapshot's findings, not yet ranked.
        paths: the path engine; None without definitions.
        events: the findings of recorded channel events.
        failures: the puts that the traffic records as failed.
        find_stored: finds the lake's routed messages that failed like a reported one.
        has_traffic: one of the files is traffic.
        guesses: the names that are not proven. `found` already allows for them.
        split: that of the put that the user asks about.
    """

    found: Diagnosis = field(default_factory=lambda: Diagnosis((), Examined()))
    paths: "Paths | None" = None
    status_of: StatusLookup = field(default_factory=lambda: lambda _qmgr, _channel: None)
    channels_to: ChannelLookup = field(default_factory=lambda: lambda _qmgr, _addresses: set())
    events: Sequence[Finding] = ()
    failures: Sequence[Failure] = ()
    find_stored: FindStored = field(default_factory=lambda: none_stored)
    has_traffic: bool = False
    guesses: Guesses = field(default_factory=Guesses)
    split: PutSplit | None = None
    applications: Applications = field(default_factory=Applications)
