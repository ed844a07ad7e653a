"""Through Spark Connect, the driver has no access to files, and Spark reads every table."""

import shutil

import pytest
from e2e.connect.sides import clwl, rows
from support.estates.nightly import at, write_channel_event, write_dumps, write_puts

pytestmark = [pytest.mark.full, pytest.mark.spark, pytest.mark.timeout(1800)]


def test_a_day_with_an_outage_ends_as_on_the_embedded_engine(server, tmp_path, monkeypatch):
    def run_day(address, lake, dumps):
        command = ["daily", f"--lake={lake}", f"--topology={dumps}", "--records=records"]
        (result,) = clwl(address)([[*command, "--set=state_partitions=2"]])
        return {key: result[key] for key in ("verdict", "progress", "causes", "outages")}

    monkeypatch.chdir(tmp_path)
    embedded = tmp_path / "embedded"
    write_puts(0)
    run_day(None, embedded, write_dumps(0))
    remote = shutil.copytree(embedded, tmp_path / "remote")

    dumps = write_dumps(1)
    write_puts(1)
    write_channel_event(at(1, 8), is_running=False)
    write_channel_event(at(1, 10), is_running=True)
    expected = run_day(None, embedded, dumps)
    assert expected["verdict"] == "harm"
    assert run_day(server, remote, dumps) == expected
    for table in ("hops", "path_counts", "held_counts"):
        assert rows(remote, table) == rows(embedded, table)
