"""Trino, which has a reader and a writer of Delta of its own, beside `clwl` on a lake in S3."""
# ruff: noqa: S608  (its statements are of its own names)

import json
import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from urllib.request import Request, urlopen

import pyarrow as pa
import pytest
from deltalake import DeltaTable
from support.platforms.object_stores import BUCKET, HOST, KEY, REGION, SECRET, s3_server
from support.platforms.platform_home import system_program
from support.platforms.platform_lake import SIZES
from support.platforms.ports import free_port

pytestmark = pytest.mark.timeout(1200)
LAKE = f"s3://{BUCKET}/lake"
WHO = {"X-Trino-User": "tests", "X-Trino-Catalog": "delta", "X-Trino-Schema": "mq"}
COLUMNS = "qmgr, put_seq, put_time, object_name"


def trino_command(folder, port, store):
    """Its server with the connector to Delta alone, and a metastore of files."""
    prefix = Path(system_program("trino-server", "conda-forge's trino-server")).parents[1]
    home = prefix / "opt" / "trino-server"
    (folder / "etc" / "catalog").mkdir(parents=True)
    (folder / "plugin").mkdir()
    (folder / "plugin" / "delta").symlink_to(home / "plugin" / "delta-lake")
    (folder / "config").write_text(
        f"node.environment=tests\nnode.internal-address={HOST}\nnode.bind-ip={HOST}\n"
        f"http-server.http.port={port}\ndiscovery.uri=http://{HOST}:{port}\n"
    )
    (folder / "etc" / "catalog" / "delta.properties").write_text(
        f"connector.name=delta_lake\nhive.metastore=file\n"
        f"hive.metastore.catalog.dir={(folder / 'metastore').as_uri()}\n"
        f"hive.s3.endpoint={store.endpoint}\nhive.s3.region={REGION}\n"
        f"hive.s3.aws-access-key={KEY}\nhive.s3.aws-secret-key={SECRET}\n"
        "hive.s3.path-style-access=true\ndelta.register-table-procedure.enabled=true\n"
        "delta.enable-non-concurrent-writes=true\n"
    )
    return [
        prefix / "bin" / "java", "-Xmx2g", "-XX:TieredStopAtLevel=1", "-Dconfig=config",
        "-Djdk.attach.allowAttachSelf=true", "-cp", home / "lib" / "*",
        "io.trino.server.TrinoServer",
    ]  # fmt: skip


def rows_from(port, statement):
    """The rows of a statement, by Trino's protocol."""
    rows, address, body = [], f"http://{HOST}:{port}/v1/statement", statement.encode()
    while address:
        with urlopen(Request(address, body, WHO)) as answer:
            page = json.load(answer)
        assert "error" not in page, f"{statement}: {page['error']['message']}"
        rows += map(tuple, page.get("data", ()))
        address, body = page.get("nextUri"), None
    return rows


@pytest.fixture(scope="module")
def trino(tmp_path_factory):
    """Asks a Trino that knows each table of a routed lake."""
    folder, port = tmp_path_factory.mktemp("trino"), free_port()
    with ExitStack() as stack:
        store = stack.enter_context(s3_server(tmp_path_factory.mktemp("s3")))
        command = trino_command(folder, port, store)
        log = stack.enter_context((folder / "log").open("w"))
        process = stack.enter_context(subprocess.Popen(command, cwd=folder, stdout=log, stderr=log))
        stack.callback(process.kill)
        patched = stack.enter_context(pytest.MonkeyPatch.context())
        given = {"AWS_ENDPOINT_URL": store.endpoint, "AWS_ALLOW_HTTP": "true"}
        for name, value in (store.environment | given).items():
            patched.setenv(name, value)
        for words in (("generate", *SIZES, "--messages", "500"), ("route",), ("validate",)):
            clwl(*words)
        while "SERVER STARTED" not in (said := (folder / "log").read_text()):
            assert process.poll() is None, said[-3000:]
            time.sleep(0.5)
        rows_from(port, "CREATE SCHEMA mq")
        for x in store.store().list_with_delimiter("lake")["common_prefixes"]:
            name = x.removeprefix("lake/")
            rows_from(port, f"CALL system.register_table('mq', '{name}', '{LAKE}/{name}')")
        wait_for_a_worker(port)
        yield lambda statement: rows_from(port, statement)


def wait_for_a_worker(port):
    """Trino accepts statements a few seconds before it finds a node that can read the catalog."""
    end = time.monotonic() + 120
    while True:
        try:
            return rows_from(port, "SELECT * FROM runs")
        except AssertionError as error:
            if "No nodes available" not in str(error) or time.monotonic() > end:
                raise
            time.sleep(1)


def clwl(*words):
    """In a process of its own: a session has the credentials of the moment when it began."""
    command = [sys.executable, "-m", "clwl_spark", *words, "--lake", LAKE, "--json"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-2000:] + done.stderr[-2000:]
    return json.loads(done.stdout)


def table(name):
    return DeltaTable(f"{LAKE}/{name}").to_pyarrow_dataset().to_table()


def assert_read_alike(trino):
    """Every cell of every table can be read; texts, numbers and truths are those of delta-rs."""
    names = [x for (x,) in trino("SHOW TABLES")]
    assert {"messages", "outcomes", "route_candidates", "_clwl_ledger"} <= set(names)
    for name in names:
        rows, read = table(name), trino(f"SELECT * FROM {name}")
        for at, column in enumerate(rows.columns):
            if column.type in (pa.string(), pa.int32(), pa.int64(), pa.bool_()):
                assert Counter(x[at] for x in read) == Counter(column.to_pylist()), (name, at)


def test_it_reads_every_table_also_from_checkpoints(trino):
    assert_read_alike(trino)
    clwl("maintain")
    for (name,) in trino("SHOW TABLES"):
        DeltaTable(f"{LAKE}/{name}").create_checkpoint()
    trino("CALL system.flush_metadata_cache()")
    assert_read_alike(trino)


def test_what_it_brings_to_messages_is_routed_once_whatever_else_it_does_to_them(trino):
    ((qmgr, name, at),) = trino("SELECT qmgr, object_name, put_time FROM messages LIMIT 1")
    before = table("outcomes").num_rows

    def put(put_seq):
        return f"('{qmgr}', {put_seq}, TIMESTAMP '{at}', '{name}')"

    merge = (
        f"MERGE INTO messages m USING (VALUES {put(1000)}, {put(2000)}) s ({COLUMNS}) "
        "ON m.qmgr = s.qmgr AND m.put_seq = s.put_seq WHEN MATCHED THEN UPDATE SET msg_length = 2 "
        f"WHEN NOT MATCHED THEN INSERT ({COLUMNS}) "
        "VALUES (s.qmgr, s.put_seq, s.put_time, s.object_name)"
    )
    insert = f"INSERT INTO messages ({COLUMNS}) VALUES "
    steps = [
        ([insert + put(x) for x in range(1000, 1011)], 11),  # its tenth commit has a checkpoint
        (["DELETE FROM messages WHERE put_seq < 5", "UPDATE messages SET msg_length = 1"], 0),
        ([merge], 1),
        ([insert + put(3000), "ALTER TABLE messages EXECUTE optimize"], 1),
        ([insert + put(3001), "ALTER TABLE outcomes EXECUTE optimize"], 1),
    ]
    for statements, new in steps:
        for statement in statements:
            trino(statement)
        assert clwl("route")["messages"] == new, statements
    counted = trino("SELECT count(*), count(DISTINCT (qmgr, put_seq)) FROM outcomes")
    assert counted == [(before + 14, before + 14)]
    clwl("state", "verify")
    clwl("maintain")
    assert_read_alike(trino)
