"""`clwl ask` where it starts no Spark."""

import json

import pytest
import typer

from clwl_spark.cli.parser import build_app
from clwl_spark.errors import MissingLakeError, StorageError, UsageError
from clwl_spark.lakehouse.questions.sql import UnknownQuestionError, all_questions
from clwl_spark.lakehouse.store import ledger
from clwl_spark.lakehouse.views.definitions import all_views, described_views, required_tables
from clwl_spark.lakehouse.views.stored import FolderLakeError


def clwl_ask(*words):
    return build_app("ask")(["ask", *words], standalone_mode=False)


def document(capsys, *words):
    assert clwl_ask(*words, "--json") == 0
    return json.loads(capsys.readouterr().out)


def test_questions_are_listed(capsys):
    assert clwl_ask() == 0
    shown = capsys.readouterr().out
    assert all(x.name in shown and x.question in shown for x in all_questions().values())
    listed = document(capsys)["questions"]
    assert [x["name"] for x in listed] == list(all_questions())
    (one,) = [x for x in listed if x["name"] == "deciding-rules"]
    assert {"ladder", "plan_traffic", "rule_funnel"} <= {*one["views"]}
    assert one["tables"] == [
        "final_counts",
        "held_paths",
        "paths",
        "route_candidates",
        "route_plans",
        "runs",
    ]


def test_views_are_listed_with_their_columns(capsys):
    assert clwl_ask("--views") == 0
    shown = capsys.readouterr().out
    assert "share_per_hour: Where each object's messages went, hour by hour." in shown
    assert "Start of the hour of put_time" in shown
    listed = document(capsys, "--views")["views"]
    assert [x["name"] for x in listed] == list(described_views())
    assert all(column["comment"] for x in listed for column in x["columns"])


def test_sql_is_printed_as_it_is(capsys):
    assert clwl_ask("moved-traffic", "--sql") == 0
    shown = capsys.readouterr().out
    assert shown.endswith(f"{all_questions()['moved-traffic'].sql};\n")
    assert document(capsys, "moved-traffic", "--sql") == {"sql": shown}


def test_the_script_for_a_bucket_needs_no_access_to_it(capsys, monkeypatch):
    def deny(folder, *_):
        raise StorageError(f"no access to {folder}")

    monkeypatch.setattr(ledger, "open_dataset", deny)
    assert clwl_ask("--sql", "--lake", "s3://b/lake") == 0
    shown = capsys.readouterr().out
    assert "--keep-columns" in shown.partition("CREATE")[0]
    published = {"traffic", "host_load", "host_shares", "findings", "verdicts"}
    tables = published.union(required_tables(*(view.sql for view in all_views().values())))
    assert shown.count("delta_scan('s3://b/lake/") == len(tables - {"hops"})  # It is a view.
    assert shown.count("CREATE OR REPLACE TEMP VIEW") == len(tables) + len(all_views())


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (["failures", "--views"], "NAME and --views"),
        (["--views", "--sql"], "--views and --sql"),
        (["--create-views", "--page", "x.html"], "--create-views and --page"),
        (["failures", "--sql", "--page", "x.html"], "NAME and --page"),
        (["--create-views", "--sql"], "--create-views and --sql"),
    ],
)
def test_words_that_do_not_go_together_are_refused(words, told):
    with pytest.raises(UsageError, match=f"^{told} cannot be combined"):
        clwl_ask(*words)


def test_what_cannot_be_asked_is_told_before_spark_starts(tmp_path):
    with pytest.raises(UnknownQuestionError, match="did you mean 'unbalanced'"):
        clwl_ask("unbalance", "--lake", "nowhere")
    with pytest.raises(UsageError, match="no lake specified"):
        clwl_ask("unbalanced")
    with pytest.raises(MissingLakeError, match="no table 'outcomes'"):
        clwl_ask("unbalanced", "--lake", str(tmp_path / "nowhere"))
    with pytest.raises(FolderLakeError, match=r"lake there is a folder, .* Use --catalog"):
        clwl_ask("--create-views", "--lake", "there")
    with pytest.raises(FolderLakeError, match="none"):
        clwl_ask("--create-views")
    with pytest.raises(typer.TyperException, match="greater than or equal to 1"):
        clwl_ask("unbalanced", "--limit", "0")
