"""Build the URL of a line of a file, as the web pages of a CI job's repository show it."""

import os
import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from urllib.parse import quote


class SourceLinks:
    """Links to commits in GitHub Actions and GitLab CI, and to relative paths elsewhere."""

    def __init__(self, environment: Mapping[str, str], base: str | None) -> None:
        """Take the job's variables, and the revision that removed lines come from, if any."""
        self._base, self._blobs, self._git = base, "", cache(_git)
        server, name = (environment.get(f"GITHUB_{x}") for x in ("SERVER_URL", "REPOSITORY"))
        if server and name:
            self._blobs = f"{server}/{name}/blob"
        elif project := environment.get("CI_PROJECT_URL"):
            self._blobs = f"{project}/-/blob"

    def url(self, file: str, line: int, *, is_removed: bool) -> str:
        """Return the URL, or a blank if no page shows the line."""
        base = self._base if is_removed else None
        anchor = f"#L{line}" if line else ""
        if self._blobs and (commit := self._commit(base or "HEAD")):
            # A file that the job has generated is in no commit.
            path = self._git("ls-tree", "-z", "--full-name", "--name-only", commit, "--", file)
            url = f"{quote(self._blobs, safe=':/')}/{commit}/{quote(os.fsencode(path))}{anchor}"
            return url if path else ""
        # Unlike Path.is_file, this accepts any text, such as a name that is too long.
        if base or not os.path.isfile(file):  # noqa: PTH113
            return ""
        return quote(os.fsencode(Path(os.path.relpath(file)).as_posix())) + anchor

    def _commit(self, revision: str) -> str:
        return self._git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")


def _git(*words: str) -> str:
    """Return what git prints, or a blank if it fails."""
    command = ["git", "--literal-pathspecs", *words]
    try:
        done = subprocess.run(command, capture_output=True, check=True)  # noqa: S603
    except (OSError, ValueError, subprocess.CalledProcessError):
        return ""
    return os.fsdecode(done.stdout).rstrip("\0\n")
