"""MQ's rules allow the commands that fixes and advice build, as far as the source shows them."""

import ast
from pathlib import Path

import pytest

import clwl_spark
from clwl_spark.mq import commands, syntax
from clwl_spark.mq.read.strict import rejection_reason, split_command

pytestmark = pytest.mark.full


def built(call):
    """Yield a call's command, for each type of queue if it is computed. Other values are `...`."""
    name = ast.unparse(call.func).removeprefix("commands.")
    if name not in ("command", "define", "alter"):
        return
    words = [x.value if isinstance(x, ast.Constant) else ... for x in call.args]
    words = [*([] if name == "command" else [name.upper()]), *words]
    if not isinstance(words[0] if words[1:] else ..., str):
        return
    verb, word, *rest = words
    given = {x.arg: getattr(x.value, "value", ...) for x in call.keywords if x.arg}
    given = {x: ... if isinstance(y, ast.AST) else y for x, y in given.items()}
    flags = [x for x in rest[1:] if x is not ...]
    for own in syntax.TYPES["queue"] if word is ... else [word]:
        own_values = {x: y for x, y in given.items() if word is not ... or x != "CHLTYPE"}
        yield commands.command(verb, own, rest[0] if rest else None, *flags, **own_values)


def fault(text, *, is_partial):
    why, command = rejection_reason(text), split_command(text)
    return "" if is_partial and "needs" in why else why or (command and command.unknown)


def test_mq_allows_every_command_in_the_source():
    faults = {}
    for file in Path(clwl_spark.__file__).parent.rglob("*.py"):
        source = file.read_text()
        if "mq import commands" not in source and "mq.commands import" not in source:
            continue
        for call in (x for x in ast.walk(ast.parse(source)) if isinstance(x, ast.Call)):
            is_partial = any(x.arg is None for x in call.keywords)
            is_partial |= any(isinstance(x, ast.Starred) for x in call.args)
            if own := [fault(x, is_partial=is_partial) for x in built(call)]:
                faults[file, call.lineno] = all(own) and own
    assert len(faults) > 30
    assert {x: y for x, y in faults.items() if y} == {}
