"""Files of assertions: what they say, and everything that is wrong with them at once."""

from pathlib import Path

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from clwl_spark.tools.assertions.files import AssertionFilesError, load_assertions, parse_yaml_file
from clwl_spark.tools.assertions.parse import parse_statement

GOOD = """\
# what the auditors want
assertions:
  - share(ORDERS from APP1 to QM1) <= 0.4 when QM2 down
  - name: audit stays inside
    fact: never crosses cluster PUBLIC (AUDIT from APP1)
    why: the auditors said so
  - {fact: "reachable(topic 'a: #b' from APP1)", name: 2085}
"""
LINE = "  - reachable(ORDERS from APP1)\n"


def written(folder, text, name="facts.yml"):
    path = folder / name
    path.write_text(text, encoding="utf-8")
    return path


def problems_of(*paths):
    with pytest.raises(AssertionFilesError) as refused:
        load_assertions(paths)
    assert refused.value.exit_code == 2
    return [str(x) for x in refused.value.problems]


def test_a_file_is_read(tmp_path):
    path = written(tmp_path, GOOD)
    first, second, third = load_assertions([path])
    assert first.name == "share(ORDERS from APP1 to QM1) <= 0.4 when queue manager QM2 down"
    assert (first.file, first.line, first.why) == (str(path), 3, "")
    assert (second.name, second.line) == ("audit stays inside", 4)
    assert second.why == "the auditors said so"
    assert second.statement == parse_statement("never crosses cluster PUBLIC (AUDIT from APP1)")
    assert (third.name, third.statement.fact.request.object_name) == ("2085", "a: #b")


def test_files_of_a_folder_are_read_by_name_and_each_once(tmp_path):
    later = written(tmp_path, "assertions:\n  - hops(Q from A) <= 1\n", "z.yaml")
    written(tmp_path, "assertions:\n" + LINE, "a.yml")
    written(tmp_path, "no facts", "a.txt")
    found = load_assertions([later, tmp_path])
    assert [x.name for x in found] == ["hops(Q from A) <= 1", "reachable(ORDERS from APP1)"]


WRONG_FACTS = {
    "plain": ("  - hops(Q from A) >= x\n", 2, 23),
    "plain, in two lines": ("  - hops(Q from A)\n      >= x\n", 3, 10),
    "single quotes": ("  - 'hops(''Q'' from A) >= x'\n", 2, 28),
    "double quotes": ('  - "hops(Q from A) >= x"\n', 2, 24),
    "literal": ("  - |\n    hops(Q from A)\n    >= x\n", 4, 8),
    "folded, of a key": ("  - fact: >-\n      hops(Q from A)\n      >= x\n", 4, 10),
    "at the end": ("  - 'hops(Q from A'  \n", 2, 19),
    "in the first column": ("  -   xhops(Q from A) = 1\n", 2, 7),
    "an escape before": ('  - "h\\x6fps(Q from A) >= x"\n', 2, 5),
}


@pytest.mark.parametrize("style", WRONG_FACTS)
def test_what_is_wrong_in_a_fact_is_told_with_line_and_column(style, tmp_path):
    text, line, column = WRONG_FACTS[style]
    path = written(tmp_path, "assertions:\n" + text)
    (problem,) = problems_of(path)
    assert problem.startswith(f"{path}:{line}:{column}: expected ")


DATED = "assertions:\n  - fact: hops(Q from A) = 1\n    "
WRONG_FILES = {
    "assertons:\n" + LINE: ":1:1: unknown key 'assertons': did you mean 'assertions'?",
    "assertions:\n" + LINE + "facts: x\n": ":3:1: unknown key 'facts': available: assertions",
    "assertions:\n  - fakt: hops(Q from A) = 1\n": ":2:5: unknown key 'fakt': did you mean 'fact'?",
    "assertions:\n  - name: x\n": ":2:5: required key 'fact' is missing",
    "assertions:\n  - fact: hops(Q from A) = 1\n    why: [x]\n": ":3:10: why: expected a non-empty",
    "assertions:\n  - reachable(topic 'a: b' from A)\n": ":2:5: this assertion contains ': '",
    "assertions:\n  - [x]\n": ":2:5: this entry is not an assertion",
    "assertions:\n  -\n": ":2:4: fact: expected a non-empty",
    "assertions:\n": ":1:12: expected `assertions:` followed by a list",
    "name: pay\n": ":1:1: expected `assertions:` followed by a list",
    "name: []\nassertions: []\n": ":1:7: name: expected a non-empty",
    DATED + "since: 2027-02-30\n": ":3:12: since: expected a date",
    DATED + "severity: info\n": ":3:15: severity: expected error or warn",
    DATED + "since: 2027-03-01\n    until: 2027-03-01\n": ":4:12: until is not later",
    DATED + "since: 2027-03-01\n    until: 2027-03-02 00:00Z\n": ":4:12: give both",
    "maintenance:\n  - {qmgr: QM1, since: 2027-03-01}\n": ":2:5: required key 'until'",
    "maintenance:\n  - {qmgr: QM*}\n": ":2:12: qmgr: expected the name of one",
    "maintenance:\n  - QM1\n": ":2:5: expected `maintenance:` followed by a list",
    f"assertions:\n  - load(A) < 1 per hour when {' and '.join(['traffic times 999999'] * 60)}\n": (
        ":2:70: expected factors whose product"
    ),
    "assertions:\n  - load(A) < 1 per day\n": ":2:17: expected per hour, found 'per day'",
    "assertions: x\n": ":1:13: expected `assertions:` followed by a list",
    "{}\n": ":1:1: expected `assertions:` followed by a list",
    "- hops(Q from A) = 1\n": ":1:1: expected `assertions:` followed by a list",
    "# nothing\n": ":1:1: the file is empty",
    "assertions:\n" + LINE + "assertions:\n" + LINE: ":3:1: duplicate key 'assertions'",
    "assertions:\n  - fact: hops(Q from A) = 1\n    fact: x\n": ":3:5: duplicate key 'fact'",
    "assertions:\n" + LINE + LINE: (
        ":3:5: duplicate assertion 'reachable(ORDERS from APP1)' (first on line 2)"
    ),
    "assertions: [a\n": ":2:1: invalid YAML: ",
    "a: b\n\x07\n": ":2:1: invalid YAML: the character U+0007 is not allowed; remove it",
    "--- a\n--- b\n": ":2:1: invalid YAML: ",
    "assertions: &a\n  - *a\n": ":2:5: invalid YAML: a YAML alias (*name) refers to itself",
}


@pytest.mark.parametrize("text", WRONG_FILES, ids=lambda text: text[:90])
def test_a_wrong_file_is_refused_with_its_place(text, tmp_path):
    path = written(tmp_path, text)
    assert any(x.startswith(f"{path}{WRONG_FILES[text]}") for x in problems_of(path))


def test_all_that_is_wrong_in_all_files_is_told_at_once(tmp_path):
    first = written(
        tmp_path,
        "assertion: []\nassertions:\n  - hops(\n  - nme: x\n    fact: hop\n  - 'x'\n",
        "a.yml",
    )
    second = written(tmp_path, "assertions: [reachable(]\n", "b.yml")
    none = tmp_path / "none.yml"
    problems = problems_of(first, second, none)
    places = [x.removeprefix(str(tmp_path)).split(": ")[0] for x in problems]
    assert places == [
        "/a.yml:1:1",
        "/a.yml:3:10",
        "/a.yml:4:5",
        "/a.yml:5:11",
        "/a.yml:6:6",
        "/b.yml:1:24",
        "/none.yml:1:1",
    ]


def test_the_message_counts_the_errors(tmp_path):
    path = written(tmp_path, "assertions:\n  - x\n  - y\n")
    with pytest.raises(AssertionFilesError) as refused:
        load_assertions([path])
    assert str(refused.value).splitlines()[0] == "2 errors in assertions:"
    assert len(str(refused.value).splitlines()) == 3


def test_what_is_not_there_or_no_text_is_refused(tmp_path):
    assert problems_of(tmp_path)[0].startswith(f"{tmp_path}:1:1: cannot be read: Is a directory")
    zero = problems_of(Path("/dev/zero"))[0]
    assert zero.startswith("/dev/zero:1:1: cannot be read: it is a pipe or a device")
    (tmp_path / "binary.yml").write_bytes(bytes(reversed(range(32))))  # A first zero means UTF-16.
    assert "binary data" in problems_of(tmp_path)[0]


TEXTS = st.lists(st.text(st.sampled_from("ab'(\"<=#:%"), min_size=1, max_size=12), min_size=1)


@settings(deadline=None, max_examples=300)
@given(TEXTS, st.sampled_from((None, "'", '"', "|", ">")))
def test_every_character_is_found_where_it_is_written(words, style):
    value = " ".join(words)
    text = yaml.dump({"assertions": [value]}, default_style=style, width=20)
    place = ("assertions", 0)
    file = parse_yaml_file(text, "f.yml")
    assert file.content == {"assertions": [value]}
    lines = text.split("\n")
    for offset, character in enumerate(value):
        spot = file.spot_within(place, offset)
        is_told = character != " " and "\\" not in text
        assert not is_told or lines[spot.line - 1][spot.column - 1] == character
