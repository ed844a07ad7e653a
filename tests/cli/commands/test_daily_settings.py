"""The table `[daily]` of the settings supplies the options that a job is not given."""

from pathlib import Path

import pytest

from clwl_spark.cli.commands.daily import DailyOptions
from clwl_spark.errors import ClwlError
from clwl_spark.settings import read_settings

PAY = """
records = "puts/{period}.csv"
feed = "pay"
as-of = "at"
hops = 4
replace = true
fail_on = "never"
gates = ["a.yml", "b.yml"]
fields = { put_time = "sent" }
suite_parameter = { most = 5, name = "5" }
"""


def completed(tmp_path, text, *assignments, **options):
    file = tmp_path / "job.toml"
    file.write_text(f"[daily]\n{text}\n")
    return DailyOptions(**options).completed(read_settings(file, assignments))


def test_the_settings_fill_in_what_is_not_given(tmp_path):
    options = completed(tmp_path, PAY, "daily.hops=6", period="2026-11-02", fail_on="unknown")
    assert [Path(str(path)).name for path in options.records] == ["2026-11-02.csv"]
    assert (options.feed, options.hops, options.replace) == ("pay", 6, True)
    assert (options.gates, options.map) == ([Path("a.yml"), Path("b.yml")], {"put_time": "sent"})
    assert options.suite_parameters == {"most": 5, "name": "5"}
    # An option wins even if it has the default's value, and one for absent input is left out.
    assert (options.fail_on, options.as_of) == ("unknown", None)


def test_puts_that_are_given_replace_those_of_the_settings(tmp_path):
    options = completed(tmp_path, PAY, period="2026-11-02", table=["main.logs.puts"])
    assert (options.records, options.feed) == ((), "pay")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('gaets = "x"', "did you mean 'gates'"),
        ("period = 2026-11-02", "same period"),
        ('hops = "many"', "daily.hops is 'many'"),
        ('feed = ["a", "b"]\nrecords = "x"', "daily.feed"),
        ('gates = ""', "blank"),
        ('records = "{period}.csv"', "needs one day"),
        ('fail_on = "sometimes"', "sometimes"),
    ],
)
def test_a_wrong_setting_is_named(tmp_path, text, problem):
    with pytest.raises(ClwlError, match=problem):
        completed(tmp_path, text)
