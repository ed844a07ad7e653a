"""An exit's fingerprint follows its code, including the user's other modules."""

import sys
from types import ModuleType

import pytest

from clwl_spark.rules.function_references import fingerprint

HELPER = "NAMES = {'A', 'B'}\ndef allowed(name): return name in NAMES\n"
EXIT = """
import functools, site_helper
class Site:
    home = 'A'
@functools.cache
def limit(): return 3
def choose(rows): return [x for x in rows if site_helper.allowed(x) or x == Site.home][:limit()]
def unused(): return 1
"""


def fingerprint_after(monkeypatch, old="", new=""):
    for name, text in (("site_helper", HELPER), ("site_rules", EXIT)):
        module = ModuleType(name)
        monkeypatch.setitem(sys.modules, name, module)
        exec(text.replace(old, new), vars(module))  # noqa: S102
    return fingerprint("site_rules:choose")


@pytest.mark.parametrize(
    ("old", "new", "differs"),
    [
        ("'B'", "'C'", True),
        ("name in", "name not in", True),
        ("home = 'A'", "home = 'B'", True),
        ("return 3", "return 4", True),
        ("return 1", "return 2", False),
        ("class Site", "# A comment.\nclass Site", False),
    ],
)
def test_only_code_that_the_exit_uses_changes_its_fingerprint(monkeypatch, old, new, differs):
    assert (fingerprint_after(monkeypatch, old, new) != fingerprint_after(monkeypatch)) == differs
