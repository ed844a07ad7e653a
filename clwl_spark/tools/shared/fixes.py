"""Simulate the MQSC in suggested fixes, so that an answer can say whether it is enough."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from clwl_spark.errors import ClwlError
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.flows import Flow
from clwl_spark.routing.paths.network import Network
from clwl_spark.routing.paths.verdicts import Assessment, Verdict, assess

_NAME: Final = r"[\w./%]*[\w/%]"
_COMMAND: Final = re.compile(
    rf"\b((?:ALTER|DEFINE|DELETE(?= QREMOTE)|START|RESUME)(?: QMGR)?"
    rf"(?: [A-Z]+\((?:'[^']*'|[^()'<])*\))+)"
    rf" on ({_NAME}(?:(?:, | and )(?![A-Z]+ (?:QMGR )?[A-Z]+\(){_NAME})*)"
)


@dataclass(frozen=True, slots=True)
class FixCheck:
    """Suggested commands, as `what-if --change` takes them, and the verdict once they have run."""

    commands: Sequence[str]
    assessment: Assessment

    @classmethod
    def failed(cls, commands: Sequence[str], error: ClwlError) -> "FixCheck":
        """Return an UNKNOWN verdict for suggested MQSC that could not be simulated."""
        text = f"the result is unknown, because clwl could not apply it: {error}"
        return cls(commands, Assessment(Verdict.UNKNOWN, text))

    @property
    def text(self) -> str:
        """A sentence that says whether the suggested MQSC fixes the problem."""
        result = "is not enough" if self.assessment.verdict == Verdict.HARM else "was simulated"
        return f"The suggested MQSC {result}. Afterwards, {self.assessment.summary}"

    def to_json(self) -> dict[str, Any]:
        """Return the value of the JSON key `fix_check`."""
        return {"commands": list(self.commands), **self.assessment.to_json()}


def simulate_fixes(paths: Paths, flows: Iterable[Flow]) -> FixCheck | None:
    """Simulate the MQSC suggested for puts that do not arrive, and return the verdict after it.

    The worst verdict of those puts counts. The result is None if no fix has a complete command.

    `paths` has the configuration under which the `flows` were computed.
    """
    suggested = [
        (flow.put, command)
        for flow in flows
        for problem in flow.problems
        if problem.is_harm
        for command in extract_commands(paths.network, problem.fix)
    ]
    commands = sorted({command for _, command in suggested})
    if not commands:
        return None

    try:
        after = paths_after_commands(paths, commands)
    except ClwlError as error:
        return FixCheck.failed(commands, error)
    fixed = after.flows(put for put, _ in suggested)
    return FixCheck(commands, worst_assessment(fixed.values()))


def has_commands(fix: str) -> bool:
    return bool(_COMMAND.search(fix))


def extract_commands(network: Network, fix: str) -> list[str]:
    """Return the MQSC commands in a fix's advice text, in the form that `what-if --change` takes.

    For example, "run START CHANNEL(TO.QM2) on QM1" gives `START CHANNEL(TO.QM2) ON 'QM1'`. A
    command is left out if it has a placeholder, or if its queue manager is not in the snapshot.
    """
    return [
        f"{command} ON '{qmgr}'"
        for command, qmgrs in _COMMAND.findall(fix)
        for qmgr in re.split(", | and ", qmgrs)
        if qmgr in network.defined
    ]


def paths_after_commands(paths: Paths, commands: Iterable[str]) -> Paths:
    """Apply MQSC to a copy of the configuration, and return a route predictor (`Paths`) for it."""
    # Most answers suggest no fix, and importing the MQSC parser would slow them down.
    from clwl_spark.routing.paths.changes.parser import parse_change  # noqa: PLC0415
    from clwl_spark.tools.shared.mqsc.changes import apply_changes  # noqa: PLC0415

    network = paths.network
    changes = list(map(parse_change, commands))
    changed = apply_changes(network.snapshot, network.snapshot_id, changes).changed
    return Paths(replace(network, snapshot=changed), paths.rule_set)


def worst_assessment(flows: Iterable[Flow]) -> Assessment:
    """Judge whether each put's messages arrive, and return the worst verdict."""
    return min(map(assess, flows), key=lambda assessment: list(Verdict).index(assessment.verdict))
