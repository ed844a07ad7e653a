"""Terminal sessions with several `runmqsc ... end` blocks."""

import pytest

from clwl_spark.mq.read.texts import parse_file


def queues(text, observer=None):
    reading = parse_file(text, "typed.txt", observer)
    found = {(x.qmgr, y.name) for x in reading.states for y in x.objects.values()}
    return found, reading.rejects


@pytest.mark.parametrize("end", ["end", "END", "exit", "quit", "end\nexit\n$ strmqm KILN"])
@pytest.mark.parametrize(
    "call",
    [
        "runmqsc {}",
        "$ runmqsc -e {}",
        "[mqm@host ~]$ runmqsc {}",
        "root@host:/# sudo -u mqm /opt/mqm/bin/runmqsc {}",
        "sudo runmqsc {}",
        "docker exec -it mq runmqsc {}",
        "C:\\MQ>runmqsc.exe {}",
        "$ runmqsc {0}\nStarting MQSC for queue manager {0}.",
    ],
)
def test_each_end_closes_only_its_own_session(call, end):
    wanted = [("SHOP", "A"), ("KILN", "B"), ("KILN", "C"), ("SHOP", "D")]
    text = "".join(f"{call.format(x)}\ndefine qlocal({y})\n{end}\n\n" for x, y in wanted)
    assert queues(text) == queues(text, "SHOP") == ({*wanted}, ())


def test_sessions_with_the_default_queue_manager_belong_to_the_observer():
    text = "runmqsc\ndefine ql(A)\nend\nrunmqsc\ndefine ql(B)\nend\n"
    assert queues(text, "SHOP") == ({("SHOP", "A"), ("SHOP", "B")}, ())


@pytest.mark.parametrize("between", ["", "runmqsc", "runmqsc -v KILN", "runmqsc KILN < other.mqsc"])
def test_commands_that_no_named_session_runs_are_reported(between):
    found, rejects = queues(f"runmqsc SHOP\ndefine ql(A)\nend\n{between}\ndefine ql(B)\n")
    assert (found, [x.line for x in rejects]) == ({("SHOP", "A")}, [5])
