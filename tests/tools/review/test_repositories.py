"""Reviews of repositories as people lay them out."""

import re
import subprocess
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

import clwl_spark as cw
from clwl_spark import cli
from clwl_spark.errors import IngestError, InputError
from clwl_spark.logs import ignore_progress
from clwl_spark.snapshots.input_files import find_definition_sources, read_with_notes
from clwl_spark.snapshots.project import PROJECT_FILE

pytestmark = [pytest.mark.full, pytest.mark.slow]

QUEUE = "DEFINE QLOCAL(MILK) REPLACE\n"
ALIAS = "DEFINE QALIAS(MILK.IN) TARGET(MILK) REPLACE\n"
SCRIPT = QUEUE + ALIAS
TYPO = ("TARGET(MILK)", "TARGET(MLIK)")
HEADER = "* Queue manager name: DAIRY\n"
SENDER = """\
DEFINE QLOCAL(BAKERY) USAGE(XMITQ)
DEFINE CHANNEL(MILL.BAKERY) CHLTYPE(SDR) CONNAME('bakery(1414)') XMITQ(BAKERY)
DEFINE QREMOTE(OUT) RNAME(FLOUR) RQMNAME(BAKERY)
"""
RECEIVER = "DEFINE CHANNEL(MILL.BAKERY) CHLTYPE(RCVR)\nDEFINE QLOCAL(FLOUR)\n"


def resource(qmgr, config_map="mqsc", item="a.mqsc"):
    return (
        f"kind: QueueManager\nmetadata:\n  name: x\nspec:\n  queueManager:\n    name: {qmgr}\n"
        f"    mqsc:\n      - configMap:\n          name: {config_map}\n          items:\n"
        f"            - {item}\n"
    )


def config_map(script, name="mqsc"):
    lines = "".join(f"    {x}\n" for x in script.splitlines())
    return f"kind: ConfigMap\nmetadata:\n  name: {name}\ndata:\n  a.mqsc: |\n{lines}"


@pytest.fixture(autouse=True)
def _in_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(folder, files):
    for name, text in files.items():
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True) if text is None else path.write_text(text)
    return folder


def reviewed(files, changes, **options):
    """`changes` has the new text of some files, or a pair of old and new words for all."""
    if isinstance(changes, tuple):
        changes = {x: y.replace(*changes) for x, y in files.items()}
    return cw.review(write("now", files), write("next", files | changes), **options)


def commit():
    for words in ("init -q", "add -A", "-c user.name=a -c user.email=a@example.com commit -qm a"):
        subprocess.run(["git", *words.split()], check=True)


def read(*paths):
    readings, _ = read_with_notes(find_definition_sources([*map(Path, paths)]), ignore_progress)
    return {x.qmgr: {y.name for y in x.objects.values()} for z in readings for x in z.states}


COMPOSE = """\
services:
  mq:
    environment: [MQ_QMGR_NAME=DAIRY]
    volumes: ["./mq/x.mqsc:/etc/mqm/20.mqsc:ro"]
"""
LAYOUTS = {
    "config map": {"cm/a.yaml": config_map(SCRIPT), "qm/a.yaml": resource("DAIRY")},
    "kustomize": {
        "base/a.mqsc": SCRIPT,
        "kustomization.yaml": "configMapGenerator:\n- name: mqsc\n  files: [base/a.mqsc]\n",
        "qm.yaml": resource("DAIRY"),
    },
    "next to a resource": {"x.mqsc": SCRIPT, "qm.yaml": resource("DAIRY", "other")},
    "compose": {"mq/x.mqsc": SCRIPT, "compose.yml": COMPOSE},
}


@pytest.mark.quick
@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_deployment_names_the_queue_manager(layout):
    assert read(write("mq", LAYOUTS[layout])) == {"DAIRY": {"MILK", "MILK.IN"}}


@pytest.mark.quick
def test_another_deployment_is_not_part_of_a_uniform_cluster():
    ini = "AutoCluster:\n  Type=Uniform\n  ClusterName=U\n"
    ini += "  Repository1Name=A\n  Repository1Conname=a(1)\n"
    files = {"u/qm.ini": ini, "u/x.mqsc": QUEUE, "d/x.mqsc": SCRIPT, "d/qm.yaml": resource("DAIRY")}
    assert [x for x, names in read(write("mq", files)).items() if "MILK.IN" in names] == ["DAIRY"]


@pytest.mark.quick
def test_rendered_output_gives_each_queue_manager_its_own_config_map():
    documents = [config_map(SENDER, "m"), config_map(RECEIVER, "b")]
    documents += [resource("MILL", "m"), resource("BAKERY", "b")]
    assert read(write("mq", {"all.yaml": "---\n".join(documents)})) == {
        "MILL": {"BAKERY", "MILL.BAKERY", "OUT"},
        "BAKERY": {"MILL.BAKERY", "FLOUR"},
    }


@pytest.mark.quick
def test_ingest_uses_the_project_file_and_skips_leftovers():
    project = """\
files:
  - {path: ., values: [vars.env, {kind: {of: MILK}}]}
  - {path: "prod/*.j2", qmgr: [A, B]}
  - {path: prod/unused, skip: true}
"""
    files = {
        PROJECT_FILE: project,
        "vars.env": "export SITE='EAST'\n",
        "prod/q.j2": "DEFINE QLOCAL(${SITE}.{{ .Values.kind.of }})",
        **dict.fromkeys(("prod/q.mqsc.bak", "prod/rollback/A.mqsc", "prod/unused/x.mqsc"), SCRIPT),
    }
    write(".", files)
    assert read("prod") == {"A": {"EAST.MILK"}, "B": {"EAST.MILK"}}
    assert len(find_definition_sources([Path("prod")]).skipped) == 3
    assert [x.name for x in find_definition_sources([Path("prod/rollback")]).files] == ["A.mqsc"]


@pytest.mark.quick
def test_a_script_that_defines_backout_queues_is_not_a_back_out():
    files = {
        "backout.mqsc": f"{HEADER}DEFINE QLOCAL(APP.BACKOUT)",
        "b-backout.mqsc": HEADER + QUEUE,
    }
    assert read(write("mq", files)) == {"DAIRY": {"APP.BACKOUT"}}


@pytest.mark.quick
@pytest.mark.parametrize(
    "text",
    [
        "[",
        "- a",
        "files: a",
        "files: [a]",
        "files: [{path: a, qmgrs: A}]",
        "files: [{path: a, qmgr: 'A B'}]",
        "files: [{path: a, skip: perhaps}]",
        "files: [{path: a, values: [[a]]}]",
        "files: [{path: a, values: ../secret.env}]",
    ],
)
def test_an_invalid_project_file(text):
    write(".", {"secret.env": "A=b", "mq/a.mqsc": SCRIPT, f"mq/{PROJECT_FILE}": text})
    with pytest.raises(InputError, match=PROJECT_FILE):
        read("mq")


@pytest.mark.quick
def test_ingest_does_not_merge_environments():
    write("mq", {"dev/a.mqsc": HEADER + SCRIPT, "prod/a.mqsc": HEADER + QUEUE})
    with pytest.raises(IngestError, match="dev and prod"):
        read("mq")


@pytest.mark.usefixtures("spark")
class TestReviews:
    @pytest.mark.parametrize(
        "files",
        [
            {"east.mqsc": QUEUE, "west.mqsc": ALIAS},
            {
                "a.mqsc": SENDER.replace("RQMNAME(BAKERY)", "RQMNAME(QM_B) XMITQ(BAKERY)"),
                "b.mqsc": RECEIVER,
            },
        ],
    )
    def test_a_guessed_name_is_reported_and_hides_no_typo(self, files):
        typos = {x: re.sub(r"(RNAME|TARGET)\(", r"\1(X", y) for x, y in files.items()}
        review = reviewed(files, typos)
        assert review.verdict != "ok"
        assert any(PROJECT_FILE in x for x in review.notes)

    def test_shared_files_are_in_each_environment(self):
        files = {"shared/q.mqsc": QUEUE, "dev/a.mqsc": ALIAS, "prod/a.mqsc": ALIAS}
        files = {x: HEADER + y for x, y in files.items()}
        other = f"{HEADER}DEFINE QLOCAL(OTHER)"
        review = reviewed(files, {"shared/q.mqsc": other}, back_out="undo")
        assert [x["verdict"] for x in review.findings] == ["harm"]
        assert {x.stem for x in Path("undo").iterdir()} == {"dev-DAIRY", "prod-DAIRY"}

    def test_a_definition_in_another_folder_does_not_hide_a_removal(self):
        files = {"blue/a.mqsc": HEADER + SCRIPT, "green/a.mqsc": HEADER + SCRIPT}
        assert reviewed(files, {"green/a.mqsc": HEADER + ALIAS}).verdict == "unknown"

    def test_a_refusal_replaces_the_reports(self, capsys):
        write("now", {"a.mqsc": SCRIPT, PROJECT_FILE: "files: a"})
        assert cli.main(["review", "now", "now", "--format", "markdown", "--junit", "r.xml"]) == 2
        assert PROJECT_FILE in capsys.readouterr().out
        assert PROJECT_FILE in ET.parse("r.xml").find("*/*/error").text  # noqa: S314

    @pytest.mark.parametrize(
        ("template", "values", "verdict"),
        [
            (ALIAS.replace("(MILK)", "({{ q }})"), "q: '{{{{ r }}}}'\nr: {}", "unknown"),
            (ALIAS.replace("(MILK)", "({{ q }})"), "q: MILK\nimage: {}", "ok"),
        ],
    )
    def test_changed_values(self, template, values, verdict):
        files = {"a.mqsc.j2": HEADER + QUEUE + template, "vars.yml": values.format("MILK")}
        review = reviewed(files, {"vars.yml": values.format("MLIK")})
        assert (review.verdict, [x["kind"] for x in review.findings]) == (verdict, ["not_checked"])

    def test_each_revision_has_its_own_values(self):
        write(
            ".",
            {
                PROJECT_FILE: "files: [{path: mq, qmgr: DAIRY, values: vars.yml}]",
                "mq/a.j2": QUEUE + ALIAS.replace("(MILK)", "({{ q }})"),
                "vars.yml": "q: MILK",
            },
        )
        commit()
        write(".", {"vars.yml": "q: MLIK"})
        assert cw.review("mq", base="HEAD").verdict == "harm"

    @pytest.mark.parametrize(
        "changes",
        [
            {"qm/a.yaml": resource("DAIRY", item="b.mqsc")},
            {"deploy.py": 'run("DELETE QLOCAL(MILK)")'},
        ],
    )
    def test_a_change_that_is_not_read_does_not_pass(self, changes):
        assert reviewed(LAYOUTS["config map"], changes).verdict == "unknown"

    def test_a_script_without_a_command_does_not_pass(self):
        text = "AMQ9526E: Sequence error.\nIt was 41."
        write(".", {"mq/a.mqsc": HEADER + SCRIPT, "pasted.txt": text})
        assert cw.review("mq", script="pasted.txt").verdict == "unknown"


@pytest.mark.parametrize("folder", [".github/workflows"])
def test_mqsc_in_a_hidden_folder_is_reviewed(folder):
    files = {f"{folder}/setup.sh": f"runmqsc DAIRY <<EOF\n{SCRIPT}EOF\n"}
    assert reviewed(files, TYPO).verdict == "harm"


@pytest.mark.parametrize("folder", [".tools/lib"])
def test_copies_in_the_folders_of_tools_do_not_hide_a_removal(folder):
    files = {"a.mqsc": HEADER + SCRIPT, f"{folder}/a.mqsc": HEADER + SCRIPT}
    result = reviewed(files | {".tools/pyvenv.cfg": ""}, {"a.mqsc": HEADER + ALIAS})
    assert result.verdict == "harm"


def test_a_changed_command_with_variables_has_its_own_finding():
    command = "DELETE QLOCAL(${Q})"
    script = "runmqsc DAIRY <<EOF\nALTER QLOCAL(${R}) PUT(ENABLED)\nEOF\n"
    files = {"a.sh": script, "a.mqsc": HEADER + "ALTER QLOCAL(MILK) PUT(ENABLED)\n"}
    result = reviewed(files, {"a.sh": script.replace("\nEOF", f"\n{command}\nEOF")})
    assert result.verdict == "unknown"
    assert [(x.kind, x.causes[0].line) for x in result.concerns] == [("unreadable", 3)]


def test_a_playbook_without_mqsc_is_unrelated():
    playbook = "- name: stop qmgr if running\n  failed_when: msg != 'AMQ8118E: no such thing'\n"
    assert reviewed({"a.mqsc": HEADER + SCRIPT}, {"test.yml": playbook}).verdict == "ok"


def test_a_new_sender_without_a_transmission_queue_is_rejected():
    sender = "DEFINE CHANNEL(TO.MILL) CHLTYPE(SDR) CONNAME('mill(1414)') REPLACE\n"
    files = {"qm.yaml": resource("DAIRY"), "map.yaml": config_map(SCRIPT)}
    result = reviewed(files, {"map.yaml": config_map(SCRIPT + sender)})
    assert (result.verdict, result.concerns[0].kind) == ("harm", "rejected")


@pytest.mark.parametrize("rest", [SCRIPT, "ALTER QLOCAL(MILK) PROPCTL(ALL)\n"])
def test_removing_a_command_that_mq_rejects_is_ok(rest):
    files = {"a.mqsc": f"{HEADER}ALTER QMGR PROPCTL(ALL)\n{rest}"}
    assert reviewed(files, {"a.mqsc": HEADER + rest}).verdict == "ok"


SETUP = """\
* Queue manager name: MILL
STOP LISTENER('SYSTEM.DEFAULT.LISTENER.TCP')
ALTER AUTHINFO(SYSTEM.DEFAULT.AUTHINFO.IDPWOS) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED)
DEFINE AUTHINFO(OWN) AUTHTYPE(IDPWOS)
ALTER QMGR CONNAUTH(OWN) MAXMSGL(32768)
DEFINE QLOCAL(FLOUR)
"""


@pytest.mark.parametrize(
    ("earlier", "added", "verdict"),
    [
        ({}, "", "ok"),
        ({"start.sh": "strmqm MILL\n"}, "", "unknown"),
    ],
)
def test_only_a_wholly_new_queue_manager_has_nothing_to_break(earlier, added, verdict):
    result = reviewed({"a.mqsc": HEADER + SCRIPT} | earlier, {"b.mqsc": SETUP + added})
    assert result.verdict == verdict
