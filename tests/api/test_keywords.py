"""Python callers see keywords where the command line names options."""

import pytest

import clwl_spark as cw
from clwl_spark import cli
from clwl_spark.api.keywords import with_keywords
from clwl_spark.errors import MissingLakeError, UsageError

pytestmark = pytest.mark.core

KEYWORDS = {"since": str, "until": str, "hops": int, "fields": dict, "strict": bool}
KEYWORDS |= {"feed": str, "period": str}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("--since and --until need more", "since= and until= need more"),
        ("use --feed and --period", "use feed= and period="),
        ("use --feed orders and --period", "use feed='orders' and period="),
        ("use --feed orders --period 2036-01-01.", "use feed='orders' period='2036-01-01'."),
        ("--hops 0 is out of range", "hops=0 is out of range"),
        ("--since 'last week' is invalid", "since='last week' is invalid"),
        ("use --map qmgr=FIELD.", "use fields={'qmgr': 'FIELD'}."),
        ("omit --strict to load the rest", "omit strict=True to load the rest"),
        ("use --engine spark, or --json", "use engine='spark', or to_json()"),
        ("run `clwl route --hops 8`, or use --hops", "run `clwl route --hops 8`, or use hops="),
        ("add `--set lineage=true` to it", "add `settings={'lineage': True}` to it"),
        ("run `--feed a.b --feed 'c.*'`.", "run `feed=['a.b', 'c.*']`."),
        ("use `--map bind= --map via=`", "use `fields={'bind': '', 'via': ''}`"),
        ("See: clwl ask causes --since 2d", "See: clwl ask causes --since 2d"),
        ("git --verify of a--since and --since.csv", "git --verify of a--since and --since.csv"),
    ],
)
def test_only_options_outside_commands_become_keywords(text, expected):
    assert with_keywords(text, KEYWORDS) == expected


def test_an_error_names_the_keyword_in_python_and_the_option_in_a_shell(lake, capsys):
    with pytest.raises(UsageError, match="valid_from='noon'"):
        lake.ingest("dumps", valid_from="noon")
    assert cli.main(["ingest", "dumps", "--valid-from", "noon", "--lake", lake.tables.root]) == 2
    assert "--valid-from 'noon'" in capsys.readouterr().err


def test_an_error_keeps_its_class_and_attributes(spark, tmp_path):
    with pytest.raises(MissingLakeError, match="place=") as raised:
        cw.lake(tmp_path / "typo", spark=spark).table("messages")
    assert raised.value.table == "messages"


def test_the_hints_of_a_job_name_keywords(spark, tmp_path, capsys):
    (tmp_path / "QM1.mqsc").write_text("Starting MQSC for queue manager QM1.\nDEFINE QLOCAL(Q)\n")
    (tmp_path / "puts.csv").write_text("qmgr,put_time,object_name,x\nQM1,2036-01-01T00:00Z,NO,1\n")
    lake = cw.lake(tmp_path / "lake", spark=spark, create=True)
    result = lake.daily(tmp_path / "QM1.mqsc", tmp_path / "puts.csv")
    assert "accept='" in repr(result)
    assert "keep_columns=" in capsys.readouterr().err
