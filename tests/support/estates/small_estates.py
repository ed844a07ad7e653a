"""Write the scripts and DISPLAY output of a few queue managers."""

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.routing.paths.network import Network
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.snapshots.snapshot import Snapshot
from clwl_spark.snapshots.table_source import MemoryTables

HEADINGS = {
    "QMGR": "AMQ8408I: Display Queue Manager details.",
    "QUEUE": "AMQ8409I: Display Queue details.",
    "QCLUSTER": "AMQ8409I: Display Queue details.",
    "CHSTATUS": "AMQ8417I: Display Channel Status details.",
    "CLUSQMGR": "AMQ8441I: Display Cluster Queue Manager details.",
    "QSTATUS": "AMQ8450I: Display queue status details.",
    "LSSTATUS": "AMQ8631I: Display listener status details.",
    "TCLUSTER": "AMQ8633I: Display topic details.",
}


def script(qmgr, *lines):
    return "\n".join([f"* Queue manager name: {qmgr}", *lines, ""])


def member(qmgr, *lines):
    """Return the script of a member of cluster K."""
    receiver = f"DEFINE CHANNEL(K.{qmgr}) CHLTYPE(CLUSRCVR) CLUSTER(K) CONNAME('{qmgr.lower()}')"
    return script(qmgr, "ALTER QMGR DEADQ(DLQ)", "DEFINE QLOCAL(DLQ)", receiver, *lines)


def shown(qmgr, kind, *objects):
    blocks = "".join(f"{HEADINGS[kind]}\n   {x}\n" for x in objects)
    return f"Starting MQSC for queue manager {qmgr}.\n{blocks}"


def write(folder, *texts):
    folder.mkdir()
    for at, text in enumerate(texts):
        (folder / f"{at:02}.{'mqsc' if text.startswith('*') else 'txt'}").write_text(text)
    return folder


def network_of(spark, *texts):
    content = read_snapshot([parse_file(x, f"{at}.txt") for at, x in enumerate(texts)], "S")
    assert not content.rejects
    return Network(Snapshot.of(MemoryTables(spark, content.tables), "S"))
