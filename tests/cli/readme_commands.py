"""Find and run the examples of the README and the manual.

A page's fenced blocks are handled by language:
    ```console            commands after `$ ` are run, and compared with the output below them
    ```python             is run, and compared with a ```text block that directly follows it
    ```... title="FILE"   is written to that file, for the steps after it
    ```sh                 is not run, but lines that start with `clwl ` must be valid commands
A command must exit with code 0, unless its line ends with `# exit code N`. Python must not raise.
In expected output, a line `...` matches any lines and the character `…` matches any text within a
line. Blank lines, trailing spaces and the last line, which names the engine, are ignored.

As a program, this reads one JSON line [folder, steps] per page from standard input. It answers each
with one line that has [exit code, standard output, standard error] for every step.
"""

import contextlib
import io
import json
import os
import re
import shlex
import sys
import traceback
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from unittest import mock

from clwl_spark.cli import main

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
PROMPT = "$ "
_FENCE = re.compile(r' *```(\w+)?(?: title="([^"]+)")?(?: .*)?')
_EXIT_CODE = re.compile(r"# exit code (\d+)\s*$")
_GENERATED = "<!-- Generated"
_ENGINE = "engine: "
_ASKING = tuple(f"clwl {x} --lake build/demo-lake " for x in ("explain", "trace", "what-if"))
"""What the demo's lake is asked by several pages in the same words is asked once."""
_Answer = tuple[int, str, str]


@dataclass(frozen=True, slots=True)
class Step:
    """Something that a page has one do.

    Attributes:
        kind: clwl = a command, python = a block that is run, file = a file that is there,
            said = a command that is shown and not run.
        line: of the page, where it stands.
        what: the words after `clwl`, the code, or the content of the file.
        path: of the file.
        shown: lines of the output as the page has them.
    """

    kind: str
    line: int
    what: str
    path: str = ""
    shown: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _Block:
    language: str
    title: str
    line: int
    lines: tuple[str, ...]
    follows: bool


def pages() -> list[Path]:
    """Return the pages that have examples, except generated ones, which repeat the help."""
    found = [README, *sorted((ROOT / "docs").rglob("*.md"))]
    texts = {path: path.read_text(encoding="utf-8") for path in found}
    return [x for x, text in texts.items() if steps_of(text) and not is_generated(text)]


def is_generated(text: str) -> bool:
    return text.startswith(_GENERATED)


def steps_of(text: str) -> list[Step]:
    """What a page has one do, in its order."""
    steps: list[Step] = []
    for block in _blocks(text):
        content = "\n".join(block.lines) + "\n"
        if block.title:
            steps.append(Step("file", block.line, content, block.title))
        elif block.language == "console":
            steps += _commands(block)
        elif block.language == "python":
            steps.append(Step("python", block.line, content))
        elif block.language == "sh":
            lines = content.replace("\\\n", " ").splitlines()
            steps += [Step("said", block.line, x) for x in lines if x.startswith("clwl ")]
        elif block.language == "text" and block.follows and steps and steps[-1].kind == "python":
            ran = steps.pop()
            steps.append(Step("python", ran.line, ran.what, shown=block.lines))
    return steps


def words_of(command: str) -> list[str]:
    """The words after `clwl`."""
    return shlex.split(command, comments=True)[1:]


def exit_code_of(step: Step) -> int:
    """Return the exit code that the page expects of a step."""
    declared = _EXIT_CODE.search(step.what) if step.kind == "clwl" else None
    return int(declared[1]) if declared else 0


def difference(shown: Iterable[str], said: str) -> str:
    """What a page shows and the command does not say; '' = nothing."""
    wanted = [x.rstrip() for x in shown if x.strip()]
    if not wanted:
        return ""
    lines = [x.rstrip() for x in said.splitlines() if x.strip()]
    if lines and lines[-1].startswith(_ENGINE) and not wanted[-1].startswith(_ENGINE):
        lines.pop()
    pattern = "".join("(?:.*\n)*?" if x == "..." else _line(x) + "\n" for x in wanted)
    if re.fullmatch(pattern, "".join(f"{x}\n" for x in lines)):
        return ""
    strange = [
        x for x in wanted if x != "..." and not any(re.fullmatch(_line(x), y) for y in lines)
    ]
    told = "\n".join(strange) or "(every line is there: others are in between, or at an end)"
    return f"shown, but not said:\n{told}\nsaid:\n" + "\n".join(lines)


def _line(shown: str) -> str:
    return ".*".join(map(re.escape, shown.split("…")))


def _blocks(text: str) -> Iterator[_Block]:
    """The fenced blocks; `follows` = nothing but blank lines since the one before."""
    lines = enumerate(text.splitlines(), 1)
    follows = False
    for number, line in lines:
        fence = _FENCE.fullmatch(line)
        if fence is None:
            follows = follows and not line.strip()
            continue
        indent = len(line) - len(line.lstrip())
        inside = []
        for _, within in lines:
            if within.strip() == "```":
                break
            inside.append(within[indent:])
        yield _Block(fence[1] or "", fence[2] or "", number, tuple(inside), follows)
        follows = True


def _commands(block: _Block) -> Iterator[Step]:
    """The commands of a block, each with the lines after it."""
    text = "\n".join(block.lines).replace("\\\n", " ")
    for part in re.split(rf"(?m)^(?={re.escape(PROMPT)})", text):
        if part.strip():
            command, *shown = part.splitlines()
            yield Step("clwl", block.line, command.removeprefix(PROMPT), shown=tuple(shown))


def as_json(steps: Iterable[Step]) -> list[dict[str, object]]:
    """Steps for the program."""
    return [asdict(x) for x in steps]


def _done(step: Step, names: dict[str, object]) -> int:
    """Do a step; return an exit code."""
    if step.kind == "file":
        path = Path(step.path)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(step.what, encoding="utf-8")
    elif step.kind == "clwl":
        words = words_of(step.what)
        # Pages show `doctor` on a machine without Java. It would run any Java that it finds.
        no_java = {"CLWL_JAVA_HOME": os.devnull} if words[0] == "doctor" else {}
        with mock.patch.dict(os.environ, no_java) if no_java else contextlib.nullcontext():
            return main(words)
    elif step.kind == "python":
        exec(compile(step.what, f"line {step.line}", "exec"), names)  # noqa: S102
    return 0


def _answers(steps: Iterable[Step], known: dict[str, _Answer]) -> Iterator[_Answer]:
    names: dict[str, object] = {"__name__": "page"}
    for step in steps:
        if step.what in known:
            yield known[step.what]
            continue
        out, err = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            try:
                code = _done(step, names)
            except Exception:  # noqa: BLE001  (whatever a page's Python raises is told)
                traceback.print_exc()
                code = 1
        answer = code, out.getvalue(), err.getvalue()
        if step.what.startswith(_ASKING):
            known[step.what] = answer
        yield answer


def _walk(
    folder: str, steps: Iterable[dict[str, object]], known: dict[str, _Answer]
) -> list[_Answer]:
    """A page's steps within its folder, whose modules can be imported."""
    os.chdir(folder)
    sys.path.insert(0, folder)
    try:
        return [*_answers((Step(**x) for x in steps), known)]  # type: ignore[arg-type]
    finally:
        sys.path.remove(folder)


if __name__ == "__main__":
    asked = {}
    for page in sys.stdin:
        print(json.dumps(_walk(*json.loads(page), asked)), flush=True)  # noqa: T201
