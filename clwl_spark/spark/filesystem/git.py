"""Read files at a git revision without touching the working tree, and link to their lines."""

import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import quote

from clwl_spark.errors import InputError


@contextmanager
def at_revision(path: Path, revision: str, within: Path | None = None) -> Iterator[Path]:
    """Yield a temporary copy of a file or folder as it was at a git revision.

    The yielded path does not exist if the revision lacks it. The rest of the folder `within`, which
    contains `path`, is copied around it.

    Raises:
        InputError: git is missing, the path is not in a repository, or the revision is unknown.
    """
    real = path.resolve()
    with TemporaryDirectory(prefix="clwl-") as scratch:
        # `git archive` would leave out files marked export-ignore, so a private index is used.
        environment = {**os.environ, "GIT_INDEX_FILE": str(Path(scratch, "index"))}
        # Hooks inherit a GIT_DIR, with which git takes any folder for the top of the working tree.
        environment.pop("GIT_DIR", None)

        def git(folder: Path, *arguments: str, stdin: bytes = b"") -> bytes:
            command = ["git", "--literal-pathspecs", "-C", str(folder), *arguments]
            try:
                done = subprocess.run(  # noqa: S603
                    command, input=stdin, capture_output=True, env=environment, check=False
                )
            except OSError as error:
                raise InputError(
                    f"--base needs git, which cannot be run: {error.strerror}"
                ) from error
            if done.returncode:
                why = done.stderr.decode(errors="replace").strip().removeprefix("fatal: ")
                why = why or "there is no such revision. In a shallow clone, fetch it first"
                raise InputError(f"cannot read {path} at --base {revision}: {why}")
            return done.stdout.removesuffix(b"\n")

        inside = next(x for x in (real, *real.parents) if x.is_dir())
        top = Path(os.fsdecode(git(inside, "rev-parse", "--show-toplevel")))
        tree = git(
            top, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{tree}}"
        )
        git(top, "read-tree", "--no-sparse-checkout", tree.decode())
        relative, copy = real.relative_to(top), Path(scratch, "files", top.name)
        outer = within.resolve() if within else real
        scope = outer if real.is_relative_to(outer) and outer.is_relative_to(top) else real
        files = git(top, "ls-files", "-z", "--", str(scope.relative_to(top)))
        git(top, "checkout-index", f"--prefix={copy}/", "-z", "--stdin", stdin=files)
        yield copy / relative


class SourceLinks:
    """Links to commits in GitHub Actions and GitLab CI, and to relative paths elsewhere."""

    def __init__(self, environment: Mapping[str, str], base: str | None) -> None:
        """Take the job's variables, and the revision that removed lines come from, if any."""
        self._base, self._blobs, self._git = base, "", cache(_git)
        server, name = environment.get("GITHUB_SERVER_URL"), environment.get("GITHUB_REPOSITORY")
        if server and name:
            self._blobs = f"{server}/{name}/blob"
        elif project := environment.get("CI_PROJECT_URL"):
            self._blobs = f"{project}/-/blob"

    def url(self, file: str, line: int, *, is_removed: bool) -> str:
        """Return a link to a file's line on GitHub or GitLab, or a relative one; '' if none."""
        base = self._base if is_removed else None
        anchor = f"#L{line}" if line else ""
        if self._blobs and (commit := self._resolve_commit(base or "HEAD")):
            # A file that the job has generated is in no commit.
            path = self._git("ls-tree", "-z", "--full-name", "--name-only", commit, "--", file)
            url = f"{quote(self._blobs, safe=':/')}/{commit}/{quote(os.fsencode(path))}{anchor}"
            return url if path else ""
        # Unlike Path.is_file, this accepts any text, such as a name that is too long.
        if base or not os.path.isfile(file):  # noqa: PTH113
            return ""
        return quote(os.fsencode(Path(os.path.relpath(file)).as_posix())) + anchor

    def _resolve_commit(self, revision: str) -> str:
        """Return the commit hash of a git revision; '' if it is unknown."""
        return self._git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")


def _git(*arguments: str) -> str:
    """Run git with these arguments, and return its output; '' if it fails."""
    command = ["git", "--literal-pathspecs", *arguments]
    try:
        done = subprocess.run(command, capture_output=True, check=True)  # noqa: S603
    except (OSError, ValueError, subprocess.CalledProcessError):
        return ""
    return os.fsdecode(done.stdout).rstrip("\0\n")
