"""The MQSC in the gates' remedies is what `mq.commands` builds, with its warnings."""

import re
from pathlib import Path

import yaml

from clwl_spark.mq import commands

GATES = Path(__file__).parents[3] / "conf" / "gates"
VERBS = "ALTER|DEFINE|DELETE|CLEAR|SUSPEND|RESUME|RESET|REFRESH|RESOLVE|START|STOP"
COMMAND = re.compile(rf"\b({VERBS}) ([A-Z]+)(?:\((.*?)\))?((?: [A-Z]+\(.*?\)| [A-Z]+\b)*)")
MENTIONS = {"channel-owner", "namelist", "observed.other-traffic"}
"""Gates whose remedy names a kind of command, without advising to run it."""


def suggested():
    for file in sorted(GATES.glob("*.yml")):
        lists = (x for x in yaml.safe_load(file.read_text()).values() if isinstance(x, list))
        for gate in (x for own in lists for x in own if x["id"] not in MENTIONS):
            yield from COMMAND.finditer(gate["remedy"])


def test_every_suggested_command_is_complete_quoted_and_has_its_warning():
    found = [*suggested()]
    assert len(found) > 30
    for match in found:
        verb, kind, name, rest = match.groups("")
        name = name.strip("'")
        values = {x: y.strip("' ") for x, y in re.findall(r"(\w+)\((.*?)\)", rest)}
        assert match[0] == commands.command(verb, kind, name, **values)
        assert commands.with_warning(match[0]) in match.string
        # A placeholder such as Q would be a valid name, and MQ would upper-case its replacement.
        names = [name, *(values.get(x, "") for x in ("CLUSTER", "REPOS", "XMITQ", "QMID"))]
        assert all(re.fullmatch(r"<\w+>|SYSTEM\..*|", x) for x in names), match[0]
        assert verb not in ("SUSPEND", "RESUME") or values["CLUSTER"]
        assert (verb, kind) != ("DEFINE", "CHANNEL") or values["CONNAME"]
