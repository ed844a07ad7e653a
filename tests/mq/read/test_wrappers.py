"""MQSC inside shell scripts, container logs, YAML and folders reaches the right queue manager."""

import pytest
import yaml
from mq.read.mqsc_texts import chstatus
from support.estates.readings import read_text

from clwl_spark.errors import IngestError
from clwl_spark.snapshots.input_files import find_sources
from clwl_spark.snapshots.reading import read_snapshot

DEFINE = "DEFINE QLOCAL(Q)"


def queues(text, observer=None):
    reading = read_text(text, "f", observer)
    assert reading.rejects == []
    return [(x["qmgr"], x["queue"]) for x in reading.rows["queues"]]


@pytest.mark.parametrize(
    "script",
    [
        *(
            f"{call}\n{DEFINE}\nEOF"
            for call in (
                "runmqsc -u deployer QM1 <<EOF",
                "/opt/mqm/bin/runmqsc -c -w 30 -m LOCAL \"QM1\" <<-'EOF' | tee log",
                "runmqsc QM1 -u me > log 2>&1 <<EOF",
                "runmqsc <<EOF QM1",
                "cat <<EOF | runmqsc -e QM1",
            )
        ),
        f'echo "{DEFINE}" | runmqsc QM1',
        f"[root@h ~]# echo '{DEFINE}' | docker exec -i mq runmqsc -u me QM1 2>&1 # comment",
        'echo -e "DEF QL(X)\\nDELETE QL(X)\\nDEF QL(Q)\\nEND" |runmqsc QM1',
        f'echo "\n{DEFINE}\n" \\\n  | runmqsc QM1',
        f"printf '%s\\n' '{DEFINE}' | runmqsc QM1 && echo done",
        f'runmqsc QM1 <<< "{DEFINE}"',
        f'$ echo "{DEFINE}" | runmqsc QM1\nStarting MQSC for queue manager QM1.\n  1 : {DEFINE}',
    ],
)
def test_a_shell_command_is_applied_to_its_queue_manager(script):
    assert queues(f"#!/bin/sh\n{script}\n") == [("QM1", "Q")]


@pytest.mark.parametrize(
    "line",
    [
        '# echo "{}" | runmqsc QM1',
        'echo "{}" > later.mqsc',
        'echo "{}" | runmqsc -v QM1',
        'echo "{}" | runmqsc -u QM1',
        'echo "DEFINE QLOCAL(R)" | runmqsc $OTHER\necho "{}" | runmqsc $QM',
        'echo "{}" | sed s/Q/R/ | runmqsc QM1',
        'echo "{}" | runmqsc QM1 | grep AMQ\nAMQ8135E: Not authorized.',
    ],
)
def test_a_command_that_may_not_have_run_there_changes_nothing(line):
    assert read_text(line.format(DEFINE), "f", "QM1").rows["queues"] == []


def test_the_only_variable_of_a_script_stands_for_the_queue_manager_that_the_user_names():
    (queue,) = read_text(f'echo "{DEFINE}" | runmqsc $QM', "f", "QM1").rows["queues"]
    assert queue["qmgr"] == "QM1"


def test_pasted_output_belongs_to_the_queue_manager_on_its_command_line():
    status = chstatus("CHANNEL(C)", "CHLTYPE(CLUSSDR)", "STATUS(RUNNING)")
    text = "".join(f'$ echo "DIS CHS(*)" | runmqsc {x}\n{status}\n' for x in ("A", "-w 30 B", "$Q"))
    reading = read_text(text, "f")
    assert [x["qmgr"] for x in reading.rows["channel_status"]] == ["A", "B"]
    assert [x.text for x in reading.rejects] == ["$Q"]


@pytest.mark.parametrize(
    "prefix", ["{}-1  | ", "> {}-1\u00a0| ", "\x1b[36m{}_1 |\x1b[0m ", "[pod/{}/qmgr] "]
)
def test_interleaved_container_logs_are_separated(prefix):
    lines = ("Starting MQSC for queue manager {}.", "   1 : DEFINE QLOCAL(Q.{})")
    log = [prefix.format(x) + line.format(x) for line in lines for x in "AB"]
    log.append(prefix.format("web") + "listening")
    assert queues("\n".join(log)) == [("A", "Q.A"), ("B", "Q.B")]
    assert [x["source"] for x in read_text("\n".join(log), "f").rows["queues"]] == ["f:3", "f:4"]
    with pytest.raises(IngestError, match="--observer"):
        queues("\n".join(log[1:]))


@pytest.mark.parametrize("style", ["|", ">", '"', "'"])
def test_every_style_of_yaml_scalar_means_the_same(style):
    script = (
        "DEFINE QLOCAL(A) DESCR('a b \u00e9') CLWLPRTY(2) CLUSTER(K)\nDEF QL(B) +\n CLWLPRTY(3)\n"
    )
    document = yaml.dump(
        {"data": {"a.mqsc": script}}, default_style=style, width=20, allow_unicode=True
    )
    text = f"# \u00e9\u00e9\nkind: Other\n---\n{document}"
    reading = read_text(text, "f", "QM1")
    assert reading.rejects == []
    rows = reading.rows["queues"]
    assert [(x["cluster"], x["clwlprty"]) for x in rows] == [("K", 2), ("", 3)]
    assert all("DEF" in text.split("\n")[int(x["source"][2:]) - 1] for x in rows)


def folder(tmp_path, **scripts):
    for name, text in scripts.items():
        (tmp_path / f"{name}.mqsc").write_text(text)
    return [tmp_path]


def receiver(name):
    return f"DEFINE CHANNEL({name}) CHLTYPE(CLUSRCVR) CLUSTER(K)"


@pytest.mark.parametrize(
    "scripts",
    [
        {"app": receiver("TO.APP"), "gw": receiver("K_GW")},
        {"APP": receiver("C1"), "GW": receiver("C2")},
        {"APP": "DEF CHL(APP.GW) CHLTYPE(SDR)", "GW": "DEF CHL(APP.GW) CHLTYPE(RCVR)"},
    ],
)
def test_plain_scripts_are_named_after_their_files(tmp_path, scripts):
    content = read_snapshot(folder(tmp_path, **scripts))
    assert content.qmgrs == {"APP", "GW"}
    assert "APP, GW" in content.notes[0]
    assert "{stem}" in read_snapshot(find_sources([tmp_path], "APP")).notes[0]


def test_parts_of_one_queue_manager_are_not_taken_for_several(tmp_path):
    paths = folder(tmp_path, CHANNELS=receiver("TO.QM1"), QUEUES=DEFINE)
    with pytest.raises(IngestError, match=r"\{stem\}"):
        read_snapshot(paths)
    assert read_snapshot(find_sources(paths, "QM1")).notes == ()
