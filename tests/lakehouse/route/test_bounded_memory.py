"""Bindings and duplicate keys are handled in limited parts, with the same results."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from pyspark.sql import SparkSession

from clwl_spark.lakehouse.route.run import RouteOptions, route
from clwl_spark.lakehouse.runs.intake import duplicates as routed_before
from clwl_spark.lakehouse.runs.state import current_state_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.mq.vocabulary import Duplicates
from clwl_spark.routing import stored_bindings
from clwl_spark.routing.choice import bindings, duplicates
from clwl_spark.routing.state import RoutingState, parse_state, serialize_state
from clwl_spark.routing.transport import window
from clwl_spark.tables import TABLES

START = datetime(2026, 1, 1, tzinfo=UTC)
HOSTS = ("A", "B", "C")
WINDOW = 1024
PART = 256
COUNT = 6 * WINDOW
OPTIONS = RouteOptions(binding_ttl=timedelta(seconds=2500), duplicates=Duplicates.REJECT)


def _append(lake: Lake, table: str, rows: list[dict[str, Any]]) -> None:
    lake.create([TABLES[table]])
    lake.append(table, pa.Table.from_pylist(rows, lake.arrow_schema(table)))


def _lake(spark: SparkSession, folder: Path) -> Lake:
    lake = Lake(spark, str(folder))
    member = {"snapshot_id": "S", "observer": "*", "cluster": "X"}
    _append(lake, "snapshots", [{"snapshot_id": "S", "valid_from": START, "status": "VALID"}])
    _append(lake, "queues", [member | {"qmgr": x, "queue": "Q"} for x in HOSTS])
    _append(lake, "cluster_channels", [member | {"qmgr": x, "channel": x} for x in (*HOSTS, "L")])
    return lake


def _messages(numbers: range) -> list[dict[str, Any]]:
    """Opens come back after 2,002 seconds and are still bound; groups after 3,002 and are not."""
    return [
        {
            "qmgr": "L",
            "put_seq": x,
            "put_time": START + timedelta(seconds=x),
            "object_name": "Q",
            "bind": "ON_GROUP" if x % 2 else "ON_OPEN",
            "open_id": x % 2002,
            "group_id": b"%d" % (x % 3002),
        }
        for x in numbers
    ]


def _result(lake: Lake) -> tuple[pa.Table, list[bytes]]:
    outcomes = lake.in_memory("outcomes", names=["put_seq", "dest_qmgr", "bound"])
    return outcomes.sort_by("put_seq"), lake.in_memory("router_memory")["payload"].to_pylist()


@pytest.fixture
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stored_bindings, "PART_ROWS", PART)
    monkeypatch.setattr(stored_bindings, "PLAIN_ROWS", 10)


@pytest.fixture
def looked_up(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The rows of each table of keys that is joined."""
    sizes: list[int] = []

    def count(owner: object, name: str, rows: Any) -> None:
        original = getattr(owner, name)

        def counted(*arguments: Any) -> Any:
            result = original(*arguments)
            sizes.append(len(rows(arguments, result)))
            return result

        monkeypatch.setattr(owner, name, counted)

    count(bindings, "key_digests", lambda _, result: result)
    count(routed_before, "routed_before", lambda arguments, _: arguments[2])
    count(duplicates.DuplicateFilter, "_load_routed_keys", lambda _, result: result)
    return sizes


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.usefixtures("small_parts")
def test_small_windows_hold_few_keys_and_give_the_same_result(
    spark: SparkSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, looked_up: list[int]
) -> None:
    whole, cut = _lake(spark, tmp_path / "whole"), _lake(spark, tmp_path / "cut")
    _append(whole, "messages", _messages(range(COUNT)))
    route(whole, OPTIONS)
    outcomes, _ = _result(whole)
    assert outcomes["bound"].to_pylist() == [x % 2 == 0 and x >= 2002 for x in range(COUNT)]
    hosts = outcomes["dest_qmgr"].to_pylist()
    assert hosts[2002::2] == hosts[:-2002:2]

    per_row = OPTIONS.worker_memory_mib * 2**20 // WINDOW
    monkeypatch.setattr(window, "BYTES_PER_MESSAGE", per_row // 2)
    monkeypatch.setattr(routed_before, "_BYTES_PER_KEY", per_row)
    looked_up.clear()
    _append(cut, "messages", _messages(range(COUNT - WINDOW)))
    route(cut, OPTIONS)
    _append(cut, "messages", _messages(range(COUNT)))
    assert route(cut, OPTIONS).rejected == COUNT - WINDOW
    assert _result(cut) == _result(whole)
    assert 0 < max(looked_up) <= WINDOW + PART


def test_many_bindings_are_stored_compressed_and_read_back() -> None:
    bound = {(False, x, "Q", ""): (("QM", "Q", HOSTS[x % 3], "X", False), x) for x in range(20_000)}
    bound[False, None, "Q", ""] = bound[True, b"", "Q", ""] = (("L", "Q", "", "", True), 5)
    stored = serialize_state(RoutingState(bindings=bound))
    assert len(stored) < 8 * len(bound)
    assert parse_state(stored).bindings == bound


def test_one_plain_stream_of_an_earlier_release_is_cut_into_parts(
    request: pytest.FixtureRequest,
) -> None:
    bound = {(False, x, "Q", ""): (("QM", "Q", "TO.QM", "X", False), x) for x in range(600)}
    stored = serialize_state(RoutingState(bindings=bound))
    request.getfixturevalue("small_parts")
    read = stored_bindings.StoredBindings.of(parse_state(stored).bindings)
    assert [x.count for x in read.parts] == [PART, PART, 600 - 2 * PART]
    assert read == bound


@pytest.mark.full
def test_the_state_keeps_a_week_of_bindings_and_only_the_latest_idle_ones(
    spark: SparkSession, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bindings, "LATEST_KEPT", 4)
    lake = _lake(spark, tmp_path / "lake")

    def kept_after(day: int, open_ids: range) -> list[int]:
        put = {"qmgr": "L", "put_time": START + timedelta(days=day), "object_name": "Q"}
        _append(lake, "messages", [put | {"put_seq": x, "open_id": x} for x in open_ids])
        route(lake, RouteOptions())
        (payload,) = current_state_rows(lake)["payload"].to_pylist()
        return [open_id for _, open_id, _, _ in parse_state(payload).bindings]

    kept_after(0, range(5))
    assert kept_after(6, range(5, 10)) == [*range(10)]
    assert kept_after(20, range(10, 11)) == [7, 8, 9, 10]
