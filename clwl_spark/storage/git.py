"""Get a file or folder as it was at a git revision, without touching the working tree."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from clwl_spark.errors import InputError


@contextmanager
def at_revision(path: Path, revision: str, within: Path | None = None) -> Iterator[Path]:
    """Yield a temporary copy of `path` at a revision. It does not exist if the revision lacks it.

    The rest of the folder `within`, which contains `path`, is copied around it.

    Raises:
        InputError: git is missing, the path is not in a repository, or the revision is unknown.
    """
    real = path.resolve()
    with TemporaryDirectory(prefix="clwl-") as scratch:
        # `git archive` would leave out files marked export-ignore, so a private index is used.
        environment = {**os.environ, "GIT_INDEX_FILE": str(Path(scratch, "index"))}
        # Hooks inherit a GIT_DIR, with which git takes any folder for the top of the working tree.
        environment.pop("GIT_DIR", None)

        def git(folder: Path, *words: str, given: bytes = b"") -> bytes:
            command = ["git", "--literal-pathspecs", "-C", str(folder), *words]
            try:
                done = subprocess.run(  # noqa: S603
                    command, input=given, capture_output=True, env=environment, check=False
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
        git(top, "checkout-index", f"--prefix={copy}/", "-z", "--stdin", given=files)
        yield copy / relative
