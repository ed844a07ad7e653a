"""A messy file gives the same result as its clean twin, or a reject that names the line."""

import gzip
import io
import json
import random
import re
import zipfile
from pathlib import Path

import pytest
from support.estates.readings import combine, read_sources, read_text
from support.random_cases.seed import SEED

from clwl_spark.lakehouse.validate.suite_files import read_yaml
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.encoding import decode
from clwl_spark.mq.text.limits import LimitError
from clwl_spark.mq.text.small_files import read_small_text, read_toml
from clwl_spark.routing.paths.changes.parser import parse_change
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.tools.assertions.files import load_assertions

ROOT = Path(__file__).parents[3]
SAMPLES = sorted((ROOT / "data" / "samples" / "topology").iterdir())
PREFIXES = [
    "> ",
    ">> ",
    "{0:6}\t",
    "{0}:",
    "{0:3} | ",
    "2026-09-14T08:00:01.1234567Z ",
    "[08:00:01] ",
    "deploy\tRun MQSC\t2026-09-14T08:00:01.123Z ",
    "mq-1  | ",
]
PAGE_BREAKS = ["--More--(45%)", "\x1b[7m--More--\x1b[27m\x1b[K", "Page 1 of 2\n\f", "(END)\n"]


def with_curly_quotes(text, _rng):
    text = re.sub(r"\('([^'\n]*)'\)", "(\u2018\\1\u2019)", text)
    return re.sub(r'(?<=[=:] )"([^"\\\n]*)"$', "\u201c\\1\u201d", text, flags=re.MULTILINE)


def with_odd_spaces(text, rng):
    def odd(line):
        return rng.choice(["", "\u200b"]) + line.replace(" ", "\u00a0")

    return "\n".join(rng.choice([str, odd])(line) for line in text.split("\n"))


def with_page_breaks(text, rng):
    return "\n".join(
        rng.choice(PAGE_BREAKS) + line if rng.random() < 0.1 and line[-1:] == ")" else line
        for line in text.split("\n")
    )


def with_fences(text, _rng):
    return f"```text\n{text}\n```\n"


def with_prefix(text, rng):
    prefix = rng.choice(PREFIXES)
    return "\n".join(prefix.format(at) + line for at, line in enumerate(text.split("\n"), 1))


def messy(text, rng):
    """Apply a random choice of damage, in the order in which it happens, and save the text."""
    for damage in (with_curly_quotes, with_fences, with_prefix, with_prefix, with_odd_spaces):
        if rng.random() < 0.4:
            text = damage(text, rng)
    lines = text.replace("\n", rng.choice(["\n", "\r\n"])).splitlines(keepends=True)
    cut = rng.randrange(len(lines))
    parts = ("".join(lines[:cut]), "".join(lines[cut:]))
    codec = rng.choice(["utf-8", "utf-8-sig", "utf-16"])
    return b"".join(x.encode(codec) for x in parts)


def result(reading):
    assert reading.rejects == []
    return {
        table: [{**row, "source": None} for row in rows] for table, rows in reading.rows.items()
    }


def rejected_lines(text):
    return [x.line for x in read_text(text, "f", "QM1").rejects]


@pytest.mark.parametrize("sample", SAMPLES, ids=lambda x: x.name)
def test_a_messy_mq_file_gives_the_rows_of_its_clean_twin(sample):
    rng, text = random.Random(SEED), sample.read_text("utf-8")
    expected = result(read_text(text, "f", "QM1"))
    assert any(expected.values())
    for _ in range(25):
        saved = decode(messy(text, rng))
        assert result(read_text(saved, "f", "QM1")) == expected, saved
    assert result(read_text(with_page_breaks(text, rng), "f", "QM1")) == expected


def test_messy_settings_and_gates_equal_their_clean_twins(tmp_path):
    rng, file = random.Random(SEED), tmp_path / "messy"
    toml = 'lake = "a b"\nmodules = [\n  1,\n  2\n]\n[spark]\n"x.y" = "it\u2019s"\n'
    gates = 'suite: "ours"\nrules:\n  - name: a\n    why: the \u201cmain\u201d \u2764\u200d\u2605\n'
    for _ in range(40):
        file.write_bytes(messy(toml, rng))
        assert read_toml(file)[0] == {
            "lake": "a b",
            "modules": [1, 2],
            "spark": {"x.y": "it\u2019s"},
        }
        file.write_bytes(messy(gates, rng))
        assert read_yaml(read_small_text(file), "f").content == read_yaml(gates, "f").content


def test_typographic_quotes_work_in_assertions_and_changes(tmp_path):
    clean, pasted = tmp_path / "clean.yml", tmp_path / "more" / "PASTED.YML"
    pasted.parent.mkdir()
    text = "assertions:\n  - reachable({0}a{1} from {0}b{1})\n"
    clean.write_text(text.format("'", "'"), "utf-8")
    pasted.write_text(text.format("\u2018", "\u2019"), "utf-16")
    assert load_assertions([pasted.parent])[0].statement == load_assertions([clean])[0].statement
    change = parse_change("ALTER\u00a0QLOCAL(\u2018a\u2019) PUT(DISABLED) ON QM1")
    assert (change.command.name, change.on) == ("a", "QM1")


@pytest.mark.parametrize("value", ["a\u00a0b", "a\u200db", "l\u2019eau", "\u201ca\u201d/b"])
def test_characters_within_a_value_are_kept(value):
    script = f"DEFINE TOPIC(T) TOPICSTR('{value}')"
    display = f"AMQ8633I: Display topic details.\n   TOPIC(T)\n   TOPICSTR(x{value})"
    assert read_text(script, "f", "QM1").rows["topics"][0]["topicstr"] == value
    assert read_text(display, "f", "QM1").rows["topics"][0]["topicstr"] == f"x{value}"


@pytest.mark.parametrize("marker", ["1. ", "2) ", "- ", "\u2022\t"])
def test_a_command_in_a_list_is_read(marker):
    reading = read_text(f"DEF QL(A)\n{marker}DEF QL(B) +\n  CLUSTER(K)", "f", "QM1")
    assert [(x["queue"], x["cluster"]) for x in result(reading)["queues"]] == [
        ("A", ""),
        ("B", "K"),
    ]


@pytest.mark.parametrize(
    "line",
    [
        "> DEFINE QLOCAL(B)",
        "host1: define ql(B)",
        "Step 2: ALTER QMGR REPOS(K)",
        "`DEFINE QLOCAL(B)`",
        '"DEFINE QLOCAL(B)",',
        "echo 'DEFINE QLOCAL(B)' | sort | runmqsc QM1",
        "QM1> DEFINE QLOCAL(B)",
        "DEFINE_QLOCAL(B)",
        "xx  PUT(DISABLED)",
        ":   PUT(DISABLED)",
        "- DEFINE QLOCAL(B)\n@@ -1 +1 @@",
    ],
)
@pytest.mark.parametrize("first", ["\nDEF QL(A)", "AMQ8409I: x\n QUEUE(A) TYPE(QLOCAL)"])
def test_a_command_or_attribute_that_is_not_read_is_reported(first, line):
    assert rejected_lines(f"{first}\n{line}") == [3]


@pytest.mark.parametrize(
    "line", ["# DEFINE QLOCAL(B)", "$ echo 'DIS QL(*)' | runmqsc QM1", "Please define a queue (B)"]
)
def test_comments_questions_and_prose_are_not_reported(line):
    assert rejected_lines(f"DEF QL(A)\n{line}") == []


def test_a_piped_command_that_runmqsc_echoes_is_not_reported():
    text = "$ echo 'def ql(A)' | runmqsc QM1\n     1 : def ql(A)\nAMQ8006I: IBM MQ queue created."
    assert [x["queue"] for x in result(read_text(text, "f"))["queues"]] == ["A"]


def test_commands_after_end_are_reported():
    assert rejected_lines("DEF QL(A)\nEND\n\nDEF QL(B)\nDEF QL(C)") == [4]


def test_a_display_continues_after_a_broadcast_but_not_after_a_lost_header():
    head = "AMQ8409I: Display Queue details.\n   QUEUE(A)  TYPE(QLOCAL)\n"
    broadcast = "\nBroadcast message from root@host (Mon Sep 14):\nbackup starts\n\n"
    (row,) = result(read_text(f"{head}{broadcast}   PUT(DISABLED)", "f", "QM1"))["queues"]
    assert row["put_enabled"] is False
    lost = read_text(f"{head}xAMQ8409I: Display\n   PUT(DISABLED)", "f", "QM1")
    assert (lost.rows["queues"][0]["put_enabled"], lost.rejects[0].line) == (None, 4)


ITEMS = [{"queue": "A", "type": "QLOCAL"}, {"queue": "B", "type": "QLOCAL", "put": "DISABLED"}]
RESPONSE = {"commandResponse": [{"completionCode": 0, "parameters": x} for x in ITEMS]}


@pytest.mark.parametrize(
    "document",
    [RESPONSE, {"items": ITEMS}, {"status": 200, "json": RESPONSE}, {"a": [{"b": RESPONSE}]}],
)
def test_indented_and_wrapped_json_equals_json_lines(document):
    expected = result(read_text("\n".join(map(json.dumps, ITEMS)), "f", "QM1"))
    text = json.dumps(document, indent=2)
    assert result(read_text(text, "f", "QM1")) == expected
    assert result(read_text(decode(messy(text, random.Random(SEED))), "f", "QM1")) == expected


def test_a_wrapper_with_several_responses_is_not_merged_into_one_queue_manager():
    reading = read_text(json.dumps({"QM1": RESPONSE, "QM2": RESPONSE}), "f", "QM1")
    assert reading.rejects
    assert reading.rows["queues"] == []


def ingested(path):
    return result(combine(read_sources(find_sources([path], "{stem}"), ignore_progress)))


def test_an_archive_gives_the_rows_of_its_folder(tmp_path):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for sample in reversed(SAMPLES):
            archive.writestr(f"{sample.name}.gz", gzip.compress(sample.read_bytes()))
    (tmp_path / "dumps.zip").write_bytes(buffer.getvalue())
    assert ingested(tmp_path / "dumps.zip") == ingested(SAMPLES[0].parent)


@pytest.mark.parametrize("limit", ["LINE_BYTES", "DUMP_BYTES", "DUMP_LINES"])
def test_a_compressed_dump_past_a_limit_is_rejected(tmp_path, monkeypatch, limit):
    monkeypatch.setattr(limits, limit, 20)
    (tmp_path / "QM1.mqsc.gz").write_bytes(gzip.compress(b"DEFINE QLOCAL(A) REPLACE\n" * 30))
    with pytest.raises(LimitError, match=r"QM1\.mqsc"):
        ingested(tmp_path)
