"""One random estate gives the same routes, whichever way its topology comes."""

import random

import pandas as pd
import pytest
from deltalake import write_deltalake
from support.random_cases.seed import SEED

import clwl_spark as cw

HOSTS = ["H1", "H2", "H3"]
SPELLINGS = {
    "QLOCAL": ["qlocal", "MQQT_LOCAL", "Local "],
    "QALIAS": ["MQCQT_ALIAS_Q", "alias", ""],
    "ENABLED": ["No", "0", "MQQA_PUT_ALLOWED"],
    "DISABLED": ["Yes", "true", "Inhibited"],
    "NOTFIXED": ["MQBND_BIND_NOT_FIXED", "not fixed"],
    "RETRYING": ["MQCHS_RETRYING", "retrying"],
}
LABELS = {"qtype": "TYPE", "put": "Locked", "target": "TARGQ", "clwlwght": "CLWL_WGHT"}
FIELDS = {"queues.put_inhibited": "locked"}
NAMES = ["ORDERS", "ORDERS.IN", "ABSENT"]
PUTS = pd.DataFrame({"qmgr": "APP", "object_name": NAMES * 20}).assign(
    put_time=pd.date_range("2026-09-14T09:00Z", periods=60, freq="1min")
)


def random_estate(rng):
    names = ["APP", *HOSTS]
    channels = [(name, f"TO.{name}", "C", rng.randint(1, 99)) for name in names]
    queues = [(host, "ORDERS", "C", "QLOCAL", "ENABLED", "") for host in HOSTS[1:]]
    queues += [(HOSTS[0], "ORDERS", "C", "QLOCAL", rng.choice(["ENABLED", "DISABLED"]), "")]
    queues += [("APP", "ORDERS.IN", "", "QALIAS", rng.choice(["ENABLED", "DISABLED"]), "ORDERS")]
    status = {"qmgr": "APP", "channel": f"TO.{rng.choice(HOSTS)}", "chltype": "CLUSSDR"}
    queue_columns = ["qmgr", "queue", "cluster", "qtype", "put", "target"]
    return {
        "queue_managers": pd.DataFrame({"qmgr": names}),
        "cluster_channels": pd.DataFrame(
            channels, columns=["qmgr", "channel", "cluster", "clwlwght"]
        ),
        "queues": pd.DataFrame(queues, columns=queue_columns).assign(defbind="NOTFIXED"),
        "channel_status": pd.DataFrame([status | {"remote_qmgr": "", "status": "RETRYING"}]),
    }


def write_mqsc(estate, folder):
    folder.mkdir()
    for row in estate["cluster_channels"].itertuples():
        lines = [f"* Queue manager name: {row.qmgr}"]
        lines += [
            f"DEFINE CHANNEL({row.channel}) CHLTYPE(CLUSRCVR) CLUSTER(C) CLWLWGHT({row.clwlwght})"
        ]
        for queue in estate["queues"].query("qmgr == @row.qmgr").itertuples():
            place = f"TARGET({queue.target})" if queue.target else "CLUSTER(C)"
            lines += [
                f"DEFINE {queue.qtype}({queue.queue}) {place} PUT({queue.put}) DEFBIND(NOTFIXED)"
            ]
        (folder / f"{row.qmgr}.mqsc").write_text("\n".join(lines))
    (channel,) = estate["channel_status"].channel
    (folder / "APP.status").write_text(
        "Starting MQSC for queue manager APP.\nAMQ8417I: Display Channel Status details.\n"
        f"   CHANNEL({channel}) CHLTYPE(CLUSSDR) RQMNAME( ) STATUS(RETRYING)\n"
    )
    return folder


def respelled(rows, rng):
    """Return the rows twice, with other words, other labels and a column of the user's own."""
    twice = pd.concat([rows, rows], ignore_index=True).astype(str)
    worded = twice.map(lambda word: rng.choice(SPELLINGS.get(word, [word])))
    return worded.rename(columns=LABELS).assign(etl_run="7")


def table_sources(estate, rng, spark, tmp_path):
    writers = {
        "csv": lambda rows, path: rows.to_csv(f"{path}.csv", sep=rng.choice(",;\t"), index=False),
        "parquet": lambda rows, path: rows.to_parquet(f"{path}.parquet"),
        "delta": lambda rows, path: write_deltalake(path, rows),
    }
    for kind, write in writers.items():
        (tmp_path / kind).mkdir()
        for name, rows in estate.items():
            write(respelled(rows, rng), tmp_path / kind / name)
        yield tmp_path / kind
    yield {name: respelled(rows, rng) for name, rows in estate.items()}
    yield {name: spark.createDataFrame(respelled(rows, rng)) for name, rows in estate.items()}


def routes(topology):
    rows = cw.route(PUTS, topology, hops=0).collect()
    return sorted((row.put_time, row.dest_qmgr or "", row.reason) for row in rows)


@pytest.mark.full
def test_files_tables_and_dataframes_give_the_same_routes(spark, tmp_path):
    rng = random.Random(SEED)
    estate = random_estate(rng)
    expected = routes(cw.topology(write_mqsc(estate, tmp_path / "mqsc"), spark=spark))
    assert any(destination for _, destination, _ in expected)

    sources = list(table_sources(estate, rng, spark, tmp_path))
    for source in sources:
        with pytest.raises(cw.InputError, match="etl_run"):
            cw.topology(source, fields=FIELDS, spark=spark)
        topology = cw.topology(source, fields=FIELDS, ignore_columns="etl_*", spark=spark)
        assert routes(topology) == expected

    with cw.lake(tmp_path / "lake", spark=spark, create=True) as lake:
        options = {"topology_fields": FIELDS, "ignore_columns": "etl_*"}
        lake.ingest(rng.choice(sources), valid_from="2026-09-14T00:00Z", **options)
        assert routes(lake.topology()) == expected
