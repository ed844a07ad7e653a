"""The queue instances that the user has declared to be standbys, which no check advises against."""

from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Final


@dataclass(frozen=True, slots=True)
class Standbys:
    """The (queue, host) of each `standby(...)` assertion. An asterisk matches any characters."""

    patterns: tuple[tuple[str, str], ...] = ()

    def __bool__(self) -> bool:
        return bool(self.patterns)

    def has(self, queue: str | None, host: str | None) -> bool:
        return any(
            fnmatchcase(queue or "", queues) and fnmatchcase(host or "", hosts)
            for queues, hosts in self.patterns
        )


NO_STANDBYS: Final = Standbys()
