"""Mark the findings of a review that the user has declared intended, by name or by key.

A user accepts a finding with --accept, or with a line in an accept file. A *name pattern* accepts
what happens to each object or put whose name it matches.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from operator import itemgetter
from typing import Any, Final, Generic, TypeVar

from clwl_spark.routing.paths.acceptance import is_key, names_put
from clwl_spark.routing.paths.findings import Finding, finding_sort_key
from clwl_spark.routing.paths.model import Put
from clwl_spark.rows import group_by
from clwl_spark.tools.review.result import Review
from clwl_spark.tools.shared.mqsc.findings import Kind

ACCEPT_FILE: Final = ".clwl-accept"

_Part = TypeVar("_Part")


@dataclass(frozen=True)
class Group(Generic[_Part]):
    """The parts of a finding, such as its flows, which name patterns accept one by one."""

    parts: Sequence[_Part]
    build: Callable[[Sequence[_Part]], Finding]
    is_named: Callable[["Acceptance", _Part], bool]


Concern = Finding | Group[Any]
"""What a check yields. Only its key accepts a plain finding."""


def named(
    finding: Finding,
    *names: Put,
    is_removed: bool = False,
    needs: Callable[[Iterable[bool]], bool] = any,
) -> Group[Finding]:
    """Wrap a finding so that a name pattern can accept it, as well as its key.

    By default, one of `names` must match. With `needs=all`, every one must. If `is_removed` is set,
    the patterns that earlier changes left in the accept file count too.
    """

    def is_named(acceptance: "Acceptance", _: Finding) -> bool:
        return needs(acceptance.covers(name, is_removed=is_removed) for name in names)

    return Group([finding], itemgetter(0), is_named)


@dataclass(frozen=True, slots=True)
class Acceptance:
    """Keys, and patterns of the form NAME[@SENDER][=QUEUE], in which * matches any characters.

    A pattern with =QUEUE accepts only that the puts now end on that queue.

    Attributes:
        patterns: those given for this change.
        inherited: those left in the file by earlier changes. They accept only that a name no
            longer exists, or that a gate already failed, so that a forgotten line does not hide
            a later fault.
    """

    patterns: Sequence[str] = ()
    inherited: Sequence[str] = ()

    def covers(self, put: Put, *, is_removed: bool = False, moved_to: str = "") -> bool:
        """Return whether an --accept pattern marks a change's effect on this put as intended.

        `is_removed` means that the name no longer exists, so the inherited patterns count too.
        `moved_to` is the queue on which the put now ends, for a pattern with =QUEUE.
        """
        patterns = (*self.patterns, *(self.inherited if is_removed else ()))
        return any(names_put(pattern, put, moved_to) for pattern in patterns)

    def by_name(self, concerns: Iterable[Concern]) -> Iterator[Finding]:
        """Build the findings, and mark as accepted those that the name patterns cover.

        If the patterns cover only some parts of a group, it gives an accepted and an unaccepted
        finding.
        """
        for concern in concerns:
            if isinstance(concern, Finding):
                yield concern
                continue
            parts = group_by(concern.parts, partial(self._names_part, concern))
            for is_accepted, own_parts in parts.items():
                yield replace(concern.build(own_parts), accepted=is_accepted)

    def _names_part(self, group: Group[_Part], part: _Part) -> bool:
        return bool(self.patterns or self.inherited) and group.is_named(self, part)

    def by_key(self, review: Review) -> Review:
        """Return a finished review in which each finding whose key the user listed is accepted."""

        def marked(finding: Finding) -> Finding:
            # A key that an earlier change left in the file accepts only a gate that already failed.
            # Such a finding blames no command, and is not `established` (proven harm).
            is_old = finding.kind == Kind.GATE and not (finding.causes or finding.established)
            keys = (*self.patterns, *(self.inherited if is_old else ()))
            # `accept` is empty for a finding that is only information.
            if finding.accept and finding.key in keys:
                return replace(finding, accepted=True)
            return finding

        return replace(review, concerns=sorted(map(marked, review.concerns), key=finding_sort_key))


def added_lines(old: Sequence[str], new: Sequence[str], *, is_same_file: bool) -> list[str]:
    """Return the lines of an accept file that the reviewed change adds.

    A second copy of an existing line counts as added. If both sides of the change use the very same
    file, there is no earlier version to compare with. Then only its keys are returned.
    """
    return [*filter(is_key, new)] if is_same_file else [*Counter(new) - Counter(old)]
