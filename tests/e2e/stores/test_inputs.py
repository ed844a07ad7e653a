"""Dumps, records and the report in an object store behave as they do in a folder."""

import gzip
import json
import uuid
from collections import defaultdict
from pathlib import Path

import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake
from support.estates.nightly import at, write_dumps, write_puts
from support.lakes.deletion_vectors import delete_by_vector
from support.mq_output.activity_traces import as_json, events_of
from support.platforms.object_stores import BUCKET
from support.platforms.store_faults import Fault

import clwl_spark as cw
from clwl_spark.cli import main
from clwl_spark.errors import InputError, StorageError
from clwl_spark.spark.filesystem import access, store_inputs

pytestmark = pytest.mark.full


class Landing:
    """A new folder in the store."""

    def __init__(self, server, proxy):
        self.key = uuid.uuid4().hex
        self.uri = f"s3://{BUCKET}/{self.key}"
        self.store = server.store()
        self._proxy = proxy

    def put(self, name, data):
        self.store.put(f"{self.key}/{name}", data)
        return f"{self.uri}/{name}"

    def upload(self, *files):
        for file in files:
            self.put(file, file.read_bytes())

    def fetched(self):
        """Return the names of the objects that were read since the last call."""
        reads = [request for request in self._proxy.seen if request.method == "GET"]
        self._proxy.seen.clear()
        return {Path(request.path).name for request in reads if not request.lists}


@pytest.fixture
def landing(server, proxy, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Landing(server, proxy)


@pytest.fixture
def lake(spark, landing):  # noqa: ARG001
    with cw.lake("lake", spark=spark, create=True, settings={"storage.retries": 0}) as opened:
        yield opened


@pytest.mark.core
def test_an_object_is_fetched_again_only_if_it_is_corrected_or_unloaded(lake, landing):
    monday = write_puts(0).read_bytes()
    name = "münchen 100% +1.csv"
    uri = landing.put(name, monday.replace(b"09:05:00", b"never"))
    landing.put("packed.csv.gz", gzip.compress(write_puts(1).read_bytes()))
    landing.put("_SUCCESS", b"")
    landing.put(".staging/puts.csv", write_puts(2).read_bytes())

    (reject,) = lake.load(landing.uri).rejects
    assert (reject.file, reject.line) == (uri, 7)
    assert landing.fetched() == {name, "packed.csv.gz"}
    assert lake.load(f"{landing.uri}/").known == 2
    assert lake.load(uri).known == 1
    assert not landing.fetched()
    assert lake.tables.count("load_problems") == 1

    landing.put(name, monday)
    with pytest.raises(cw.InputError, match="unload"):  # Its puts have no IDs.
        lake.load(landing.uri)
    assert landing.fetched() == {name}
    lake.unload(uri)
    lake.load(landing.uri)
    assert landing.fetched() == {name}
    assert (lake.tables.count("messages"), lake.tables.count("load_problems")) == (40, 0)
    assert lake.unload(uri).removed == 20
    assert lake.load(landing.uri).rows == {"messages": 20}


@pytest.mark.slow
def test_the_daily_job_fetches_only_new_captures_and_reports_what_is_missing(landing, capsys):
    paths = [f"--{name}={landing.uri}/{name}" for name in ("topology", "records", "report")]
    for day in (0, 1):
        dumps = write_dumps(day)
        puts = write_puts(day)
        if day:
            (dumps / "PLANT.mqsc").write_text("")
            puts.write_text(puts.read_text() + "SHOP,never,ORDERS\n")
        for file in dumps.iterdir():
            landing.put(f"topology/{at(day, 6):%F}-{file.name}", file.read_bytes())
        landing.upload(puts)
        landing.fetched()
        assert main(["daily", *paths, "--lake=lake", "--json"]) == (1 if day else 0)
        printed = capsys.readouterr()

    dates = {name[:10] for name in landing.fetched() if name.endswith(".mqsc")}
    assert dates == {f"{at(1, 6):%F}"}
    assert "clwl-store" not in printed.out + printed.err
    result = json.loads(printed.out)
    assert {doubt["kind"] for doubt in result["doubts"]} >= {"CAPTURE_GAP", "REJECTED_RECORDS"}
    assert result["report"] == f"{landing.uri}/report/report.html"
    page = landing.store.get(f"{landing.key}/report/report.html")
    assert page.attributes["Content-Type"].startswith("text/html")


def test_the_daily_job_reads_topology_tables_in_the_store(lake, landing):
    write_deltalake(
        "queues", pa.table({"qmgr": ["QM1"], "queue": ["A"], "cluster": [""], "qtype": ["QLOCAL"]})
    )
    landing.upload(*(file for file in Path("queues").rglob("*") if file.is_file()))
    landing.put("queue_managers.csv", b"qmgr\nQM1\n")
    rows = lake.daily(landing.uri, valid_from=at(0, 6)).ingest["rows"]
    assert rows == {"queues": 1, "queue_managers": 1}


def test_a_project_file_in_the_store_applies(lake, landing):
    script = landing.put("queues.mqsc", b"DEFINE QLOCAL(${NAME})\n")
    landing.put(".env", b"NAME=ORDERS\n")
    landing.put(".clwl-project.yml", b"files: [{path: '*.mqsc', qmgr: SHOP, values: .env}]")
    lake.ingest(script, "monday")
    (queue,) = lake.tables.rows("queues")
    assert {"SHOP", "ORDERS", f"{script}:1"} <= set(map(str, queue.values()))


@pytest.mark.parametrize("is_listing", [True, False])
def test_a_refused_request_is_not_taken_for_a_missing_file(lake, landing, proxy, is_listing):
    dumps = write_dumps(0)
    landing.upload(*dumps.iterdir(), write_puts(0))
    proxy.faults.append(Fault(lambda request: bool(request.lists) == is_listing, "refused", 99))
    with pytest.raises(StorageError):
        lake.daily(f"{landing.uri}/{dumps}")
    with pytest.raises(StorageError):
        lake.load(f"{landing.uri}/records")


@pytest.mark.slow
def test_an_empty_folder_and_a_missing_bucket_are_different_errors(lake, landing, server):
    server.files().create_dir(f"{BUCKET}/{landing.key}/records/empty")
    landing.put("records-of-others/puts.csv", write_puts(0).read_bytes())
    for folder in ("records", "records/empty", "absent"):
        with pytest.raises(InputError, match="no files"):
            lake.load(f"{landing.uri}/{folder}")
    with pytest.raises(StorageError):
        lake.load("s3://no-such-bucket/records")
    folders = [f"{landing.uri}/records-of-others", f"{landing.uri}/evnets"]
    assert lake.load(*folders).empty_folders == folders[1:]


def test_a_download_never_mixes_two_versions(landing, monkeypatch):
    monkeypatch.setattr(store_inputs, "_REQUEST_BYTES", 4)
    (file,) = store_inputs.find_files(landing.put("puts.csv", b"first version"))
    file.download(Path("copy"))
    assert Path("copy").read_bytes() == b"first version"
    landing.put("puts.csv", b"other version")
    with pytest.raises(StorageError, match="replaced"):
        file.download(Path("copy"))


@pytest.mark.slow
def test_another_period_of_a_partly_loaded_object_is_loaded(lake, landing):
    landing.upload(write_puts(0))
    assert lake.load(landing.uri, until=at(0, 9.25)).rows == {"messages": 15}
    assert lake.load(landing.uri).rows == {"messages": 5}


@pytest.mark.slow
def test_a_put_gets_the_options_of_an_mqopen_in_a_loaded_object(lake, landing):
    put = {"qmgr": "SHOP", "object_name": "Q", "open_id": 1, "bind": "ON_OPEN", "msg_length": 1}
    puts = [
        defaultdict(type(None), put, put_time=at(0, hour), message_id=bytes([hour]) * 24)
        for hour in (1, 2)
    ]
    for number, event in enumerate(events_of(puts, per_event=3)):
        event["eventData"]["activityTrace"][-1]["objectName"] = "Q"
        landing.put(f"{number}.json", as_json([event]).encode())
        lake.load(landing.uri)
        assert landing.fetched() == {f"{number}.json"}
    assert [row["bind"] for row in lake.tables.rows("messages")] == ["ON_OPEN"] * 2


@pytest.mark.slow
def test_a_delta_table_is_followed_by_version(lake, landing, server):
    table = f"{landing.uri}/puts"
    access.use_storage(access.Storage(endpoint=server.endpoint))
    options = access.delta_options(table)
    for hour, path in ((1, landing.uri), (2, table)):
        rows = pa.table({"qmgr": ["SHOP"], "put_time": [at(0, hour)], "object_name": ["Q"]})
        write_deltalake(table, rows, mode="append", partition_by="qmgr", storage_options=options)
        assert lake.load(path).rows == {"messages": 1}
    assert lake.load(table).known == 1

    rows = pa.table({"qmgr": ["ONE", "TWO"], "put_time": [at(0, 3)] * 2, "object_name": ["Q"] * 2})
    write_deltalake(table, rows, mode="append", partition_by="qmgr", storage_options=options)
    assert lake.load(f"{table}/qmgr=ONE").rows == {"messages": 1}


def test_a_delta_table_loads_with_vectors_and_after_a_vacuum(lake, landing, proxy):
    folder = Path("puts")

    def append(*hours):
        rows = [{"qmgr": "SHOP", "put_time": at(0, hour), "object_name": "Q"} for hour in hours]
        vectors = {"delta.enableDeletionVectors": "true"}
        write_deltalake(folder, pa.Table.from_pylist(rows), mode="append", configuration=vectors)

    def load():
        landing.upload(*filter(Path.is_file, folder.rglob("*")))
        proxy.seen.clear()
        return lake.load(f"{landing.uri}/puts").rows

    append(1)
    assert load() == {"messages": 1}
    append(2)
    append(3)
    DeltaTable(folder).optimize.compact()
    DeltaTable(folder).vacuum(0, enforce_retention_duration=False, dry_run=False)
    assert load() == {"messages": 2}

    append(4, 5)
    delete_by_vector(folder, DeltaTable(folder).version(), row=0, operation="RESTORE")
    assert load() == {"messages": 2}

    for hour in range(6, 20):
        append(hour)
    assert load() == {"messages": 14}
    assert sum(request.method == "HEAD" for request in proxy.seen) < 14
