"""One script and qm.ini give a uniform cluster, however the files are arranged."""

import pytest
from support.estates.readings import combine, read_sources

from clwl_spark.errors import IngestError, UsageError
from clwl_spark.lakehouse.ingest.ingest import IngestSettings, ingest
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.texts import parse_file
from clwl_spark.mq.read.uniform import apply_to_members, parse_members
from clwl_spark.snapshots import input_files
from clwl_spark.snapshots.export import export_snapshot

INI = """# shared by all members
Log:
   LogPrimaryFiles=3
AutoCluster:
   Repository1Name=QM1
   Repository1Conname=one(1414),standby(1414)
   Repository2Name=QM2
   Repository2Conname=two(1414)
   ClusterName=Farm
   Type=Uniform
"""
SCRIPT = """DEFINE CHANNEL(TO.+QMNAME+) CHLTYPE(CLUSRCVR) CLUSTER(+AUTOCL+) CONNAME(+CONNAME+)
DEFINE QLOCAL(JOBS) CLUSTER('Farm')
"""
CONNAMES = {"QM1": "one(1414),standby(1414)", "QM2": "two(1414)", "QM3": "three(1414)"}
VARIABLES = {x: f"Variables:\n  CONNAME={y}\n" for x, y in CONNAMES.items()}


def config_map(key, text):
    body = "".join(f"    {line}\n" for line in text.splitlines())
    return f"apiVersion: v1\nkind: ConfigMap\ndata:\n  {key}: |-\n{body}"


def altered(name):
    return f"alter chl(TO.{name}) chltype(CLUSRCVR) conname('{CONNAMES[name]}')"


def read(files, observer=None, members=()):
    readings = [parse_file(text, f"in/{name}", observer) for name, text in sorted(files.items())]
    applied, notes = apply_to_members(readings, observer, parse_members(members))
    assert [x.error for x in applied if x.error] == []
    return combine(applied), notes


def cells(reading, table, *columns):
    return sorted(tuple(row[x] for x in columns) for row in reading.rows[table])


LAYOUTS = {
    "one ini for all": ({"u.ini": INI, "u.mqsc": SCRIPT}, None, ["QM3=three(1414)"]),
    "a folder per member": (
        {f"{x}/qm.ini": INI + y for x, y in VARIABLES.items()}
        | {f"{x}/setup.mqsc": SCRIPT for x in VARIABLES},
        None,
        [],
    ),
    "folders and a shared script": (
        {f"{x}/qm.ini": INI + y for x, y in VARIABLES.items()} | {"z.mqsc": SCRIPT},
        "{folder}",
        [],
    ),
    "an ini per member": (
        {f"{x.lower()}.ini": y for x, y in VARIABLES.items()} | {"u.ini": INI, "u.mqsc": SCRIPT},
        None,
        [],
    ),
    "a script per member": (
        {f"{x}.mqsc": SCRIPT for x in VARIABLES} | {"u.ini": INI, "QM3.ini": VARIABLES["QM3"]},
        "{stem}",
        [],
    ),
    "ConfigMaps": (
        {f"cm-{x.lower()}.yaml": config_map("own.mqsc", altered(x)) for x in VARIABLES}
        | {"ini.yaml": config_map("u.ini", INI), "shared.yaml": config_map("u.mqsc", SCRIPT)},
        None,
        [],
    ),
    "Windows": (
        {"u.ini": "\ufeff" + INI.replace("\n", " \r\n").replace("=", " = "), "u.mqsc": SCRIPT},
        None,
        ["QM3=three(1414)"],
    ),
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_every_layout_gives_the_same_cluster(layout):
    reading, _ = read(*LAYOUTS[layout])
    assert reading.rejects == []
    assert cells(
        reading, "cluster_channels", "qmgr", "channel", "cluster", "conname", "qmtype"
    ) == [
        (x, f"TO.{x}", "Farm", y, "NORMAL" if x == "QM3" else "REPOS") for x, y in CONNAMES.items()
    ]
    assert cells(reading, "cluster_senders", "qmgr", "channel", "conname") == [
        (x, f"TO.{to}", CONNAMES[to]) for x in CONNAMES for to in ("QM1", "QM2") if to != x
    ]
    assert cells(reading, "queue_managers", "qmgr", "uniform_cluster") == [
        (x, "Farm") for x in CONNAMES
    ]
    assert cells(reading, "queues", "qmgr", "queue") == [(x, "JOBS") for x in CONNAMES]


def test_qmname_in_a_sender_is_a_full_repository():
    sender = "DEFINE CHANNEL(TO.+QMNAME+) CHLTYPE(CLUSSDR) CLUSTER('Farm') CLWLPRTY(4)\n"
    reading, _ = read({"u.ini": INI, "u.mqsc": SCRIPT + sender})
    assert reading.rejects == []
    senders = cells(reading, "cluster_senders", "qmgr", "channel", "clwlprty")
    assert senders == [("QM1", "TO.QM2", 4), ("QM2", "TO.QM1", 4)]
    alone, _ = read({"u.mqsc": sender}, "QM1")
    assert (alone.rejects, cells(alone, "cluster_senders", "channel")) == ([], [("TO.+QMNAME+",)])


def test_a_queue_manager_outside_the_cluster_gets_nothing_of_it():
    files = {"u.ini": INI, "u.mqsc": SCRIPT, "GATE.mqsc": "DEFINE QLOCAL(OWN)"}
    reading, _ = read(files, "{stem}", ["QM3"])
    assert [x for x in cells(reading, "queues", "qmgr", "queue") if "GATE" in x or "OWN" in x] == [
        ("GATE", "OWN")
    ]


def test_a_change_still_follows_the_dump_before_it():
    dump = "* Queue manager name: QM1\nDEFINE QLOCAL(OLD)\n"
    files = {"a.mqsc": dump, "b.mqsc": "ALTER QLOCAL(OLD) CLWLPRTY(3)", "qm.ini": INI}
    assert cells(read(files, "QM1")[0], "queues", "queue", "clwlprty") == [("OLD", 3)]


def test_without_an_ini_the_members_and_the_script_give_the_cluster_with_a_note():
    reading, notes = read({"u.mqsc": SCRIPT}, None, ["A,B", "C"])
    assert cells(reading, "cluster_channels", "qmgr", "cluster", "qmtype") == [
        ("A", "Farm", "REPOS"), ("B", "Farm", "REPOS"), ("C", "Farm", "NORMAL"),
    ]  # fmt: skip
    assert [x for x in notes if "assumed" in x]
    assert [x for x in notes if "+CONNAME+" in x]
    assert "--member" in parse_file(SCRIPT, "u.mqsc").error


def test_an_insert_without_a_value_is_rejected_by_name():
    script = SCRIPT + "DEFINE QLOCAL(Q.+SITE+)\n"
    reading, _ = read({"u.ini": INI, "QM1.ini": "Variables:\n SITE=East\n", "u.mqsc": script})
    assert ("QM1", "Q.East") in cells(reading, "queues", "qmgr", "queue")
    assert [(x.line, "+SITE+" in x.reason) for x in reading.rejects] == [(3, True)]


@pytest.mark.parametrize(
    ("old", "new"),
    [("Uniform", "Other"), ("=Farm", "=$NAME"), ("Repository2Conname", "#"), ("1Name", "1Nmae")],
)
def test_an_invalid_stanza_is_rejected(old, new):
    reading = parse_file(INI.replace(old, new), "qm.ini")
    assert (reading.ini, [x.line for x in reading.rejects]) == (None, [4])


def test_folders_that_mq_named_belong_to_members_with_dots_and_slashes():
    ini = INI.replace("QM1", "QM.A").replace("QM2", "QM/B")
    files = {f"{x}/qm.ini": f"{ini}Variables:\n CONNAME=host\n" for x in ("QM!A", "QM&B", "QM!C")}
    reading, _ = read(files | {"u.mqsc": SCRIPT, "QM!C/own.mqsc": "DEFINE QLOCAL(OWN)"})
    assert cells(reading, "cluster_channels", "qmgr") == [("QM.A",), ("QM.C",), ("QM/B",)]
    assert [x for x in cells(reading, "queues", "queue", "qmgr") if "OWN" in x] == [("OWN", "QM.C")]


def test_other_stanzas_are_ignored():
    reading = parse_file("TCP:\n  KeepAlive=Yes\n", "qm.ini")
    assert (reading.rejects, reading.needless, reading.error) == ((), {}, "")


def test_ambiguous_clusters_and_invalid_members_are_errors():
    with pytest.raises(IngestError, match="Farm, Mill"):
        read({"a.ini": INI, "b.ini": INI.replace("Farm", "Mill"), "u.mqsc": SCRIPT})
    with pytest.raises(UsageError, match="--member"):
        parse_members(["not a name"])


@pytest.mark.full
def test_many_files_are_ingested_and_exported_as_a_uniform_cluster(spark, tmp_path, monkeypatch):
    monkeypatch.setattr(input_files, "FEW_FILES", 1)
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "u.ini").write_text(INI)
    (tmp_path / "in" / "u.mqsc").write_text(SCRIPT)
    lake = Lake(spark, str(tmp_path / "lake"))
    summary = ingest(lake, [tmp_path / "in"], "S", IngestSettings(strict=True))
    assert summary.rows["cluster_channels"] == 2
    export_snapshot(lake, "S", None, tmp_path / "out")
    sources = input_files.find_sources([tmp_path / "out"])
    reading = combine(read_sources(sources, ignore_progress))
    assert cells(reading, "queue_managers", "uniform_cluster") == [("Farm",)] * 2
