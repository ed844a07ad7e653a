"""Collecting from a server on loopback: authentication, faults, limits and the saved files."""

import json
import socket
from dataclasses import replace
from datetime import timedelta

import pytest
import trustme
from support.mq_output.mqweb import (
    AUTHORITY,
    PASSWORD,
    demo_cluster,
    hang,
    http_error,
    lone_qmgr,
    mqweb,
    refuse,
    reply_of,
    trickle,
    write_inventory,
    zos_reply,
)

from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.dumps import LAST_KNOWN
from clwl_spark.snapshots.collect import client
from clwl_spark.snapshots.collect.client import REJECTED_FILE, CollectLimits
from clwl_spark.snapshots.collect.inventory import read_inventory
from clwl_spark.snapshots.collect.run import (
    collect_replies,
    delete_expired,
    read_saved_rows,
)

LIMITS = CollectLimits(
    concurrency=4, timeout=60, retries=1, deadline=600, reply_bytes=1 << 20, backoff=0
)
EVERY_COMMAND = [*client.REQUIRED, *client.OPTIONAL]


@pytest.fixture
def server():
    with mqweb({"QM1": lone_qmgr("QM1")}) as server:
        yield server


@pytest.fixture
def closed_url():
    """The address of a port that is reserved for this test, and refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"https://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def run(server, tmp_path):
    def run(entries=("QM1",), limits=None, progress=ignore_progress, **defaults):
        inventory = write_inventory(tmp_path, entries, **{"url": server.url, **defaults})
        bounds = replace(LIMITS, **limits or {})
        return collect_replies(read_inventory(inventory), tmp_path / "out", bounds, progress)

    return run


def gap_of(replies):
    (result,) = replies.qmgrs
    return result.gap


def records_of(replies):
    return json.loads((replies.folder / replies.qmgrs[0].file).read_text())


def meaning(replies, index=0):
    rows = read_saved_rows(replies.folder / replies.qmgrs[index].file)
    return [(x.table, {**x.values, "backlog": None}) for x in rows]


def test_replies_are_saved_with_command_queue_manager_and_time(run, server):
    replies = run()
    records = records_of(replies)
    assert [x["command"] for x in records] == server.asked["QM1"] == EVERY_COMMAND
    assert all(x.startswith("DISPLAY ") for x in EVERY_COMMAND)
    assert {x["qmgr"] for x in records} == {"QM1"}
    assert records[0]["time"][:10] == f"{replies.started:%Y-%m-%d}"
    assert records[2]["reply"]["commandResponse"][0]["reasonCode"] == 3065
    assert (gap_of(replies), replies.qmgrs[0].refused) == ("", ())
    assert [x.name for x in replies.folder.parent.iterdir()] == [replies.folder.name]


def test_an_expired_token_is_renewed_and_the_last_one_is_logged_out(run, server):
    server.faults["QM1"] = lambda x: "NAMELIST" in x.mqsc and server.tokens.clear()
    assert gap_of(run(auth="token", limits={"retries": 0})) == ""
    assert sum(path.endswith("/login") for path, _, _ in server.requests) == 2
    assert not any("Authorization" in headers for _, headers, _ in server.requests)
    assert server.tokens == set()


def test_a_client_certificate_needs_no_password(run, server, tmp_path):
    AUTHORITY.issue_cert("clwl.example").private_key_and_cert_chain_pem.write_to_path(
        tmp_path / "client.pem"
    )
    assert gap_of(run(user="", cert_file="client.pem")) == ""
    assert not any("Authorization" in headers for _, headers, _ in server.requests)


@pytest.mark.parametrize("auth", ["basic", "token"])
def test_a_rejected_password_is_sent_only_once(run, server, monkeypatch, auth):
    monkeypatch.setenv("WRONG", "not-it")
    wrong = {"auth": auth, "password_file": "", "password_env": "WRONG"}
    with mqweb(server.qmgrs) as other:
        entries = ["QM1", "QM2", {"name": "QM3", "url": [other.url, server.url]}]
        for _ in range(2):
            replies = run(entries, **wrong)
            assert ["401" in x.gap for x in replies.qmgrs] == [True] * 3
            assert len(server.requests + other.requests) == 1
        replies.folder.with_name(REJECTED_FILE).unlink()
        run(entries, **wrong)
        assert len(server.requests + other.requests) == 2
    assert gap_of(run(auth=auth)) == ""


def test_a_silent_server_does_not_keep_the_password_from_being_tried(run, server, closed_url):
    server.faults["SLOW"] = hang
    entries = ["SLOW", {"name": "DOWN", "url": closed_url}, "QM1"]
    assert [x.qmgr for x in run(entries, {"timeout": 2, "retries": 0}).answered] == ["QM1"]


@pytest.mark.parametrize("word", ["QSTATUS", "AUTHREC", "TYPE(LOCAL)"])
@pytest.mark.parametrize(("status", "wait"), [(500, 0), (403, 0), (429, 3600)])
def test_a_failed_optional_command_keeps_the_other_replies(run, server, word, status, wait):
    server.faults["QM1"] = lambda x: word in x.mqsc and x.send(status, Retry_After=wait)
    replies = run()
    assert gap_of(replies) == ""
    assert word in replies.qmgrs[0].refused[0]
    assert wait or len(replies.qmgrs[0].refused) == 1
    assert [x["command"] for x in records_of(replies)] == EVERY_COMMAND
    assert [x["queue"] for table, x in meaning(replies) if table == "queues"] == ["WORK"]
    unknown = [
        x.get("subject")
        for table, x in meaning(replies)
        if table in ("captures", "views") and not x["whole"]
    ]
    assert wait or unknown == [word.replace("TYPE(LOCAL)", "APSTATUS")]


def test_proxy_subscriptions_are_collected(run, server):
    server.qmgrs["QM1"].define("sub", "P", TOPICSTR="a", DEST="Q", DESTQMGR="QM2", SUBTYPE="PROXY")
    assert [x["subtype"] for table, x in meaning(run()) if table == "subscriptions"] == ["PROXY"]


def test_retention_deletes_only_old_files_that_a_collection_wrote(run, tmp_path):
    out = tmp_path / "out"
    names = ("20200101T000000Z-incomplete", "20200102T000000Z-incomplete", "evidence")
    plain, mixed, renamed = (run().folder.rename(out / x) for x in names)
    (plain / "QM2~last-known.mqsc").write_text(f'{LAST_KNOWN} "a".')
    (mixed / "copy.json").write_bytes((mixed / "QM1.json").read_bytes())
    (mixed / "QM2.json").write_text("[]")
    (out / "20200103T000000Z-incomplete").symlink_to(renamed)
    new = run()
    assert delete_expired(out, new.started, timedelta(days=36500)) == 0
    assert delete_expired(out, new.started, timedelta()) == 3
    assert not plain.exists()
    assert {x.name for x in mixed.iterdir()} == {"copy.json", "QM2.json"}
    assert all((x / "QM1.json").exists() for x in (renamed, new.folder))


def test_an_untrusted_server_gets_no_request(run, server, tmp_path):
    trustme.CA().cert_pem.write_to_path(tmp_path / "other.pem")
    assert "certificate" in gap_of(run(ca_file="other.pem"))
    assert "certificate" in gap_of(run(ca_file=""))
    assert server.requests == []
    assert gap_of(run(ca_file="other.pem", verify="false")) == ""


def test_a_certificate_for_another_name_needs_server_name(run):
    with mqweb({"QM1": lone_qmgr("QM1")}, "mqweb.example") as other:
        assert "certificate" in gap_of(run(url=other.url))
        assert gap_of(run(url=other.url, server_name="mqweb.example")) == ""


def test_a_redirect_is_not_followed(run, server):
    with mqweb(server.qmgrs) as other:
        server.faults["QM1"] = lambda x: x.send(307, Location=other.url + x.path)
        assert "redirect" in gap_of(run())
        assert other.requests == []


def test_only_the_inventory_chooses_the_proxy_and_credentials(
    run, closed_url, monkeypatch, tmp_path
):
    proxy = closed_url.replace("https", "http")
    (tmp_path / "netrc").write_text("machine 127.0.0.1 login other password other\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("https_proxy", proxy)
    assert gap_of(run()) == ""
    assert "proxy" in gap_of(run(proxy=proxy))


def test_a_gateway_forwards_to_a_remote_queue_manager(run, server):
    server.qmgrs["FAR"], server.local = lone_qmgr("FAR"), ["QM1"]
    assert "404" in gap_of(run(["FAR"]))
    assert run(["QM1", {"name": "FAR", "gateway": "QM1"}]).gaps == []


def test_a_replica_and_a_stopped_instance_are_skipped(run, server, closed_url):
    with mqweb(server.qmgrs) as replica:
        replica.faults["*"] = lambda x: x.send(500, http_error("MQWB0004E: Internal error.", 2543))
        assert gap_of(run(url=[replica.url, closed_url, server.url], limits={"retries": 0})) == ""
        assert len(replica.requests) == 1
        assert "replica" in gap_of(run(url=replica.url))


def test_a_retry_resumes_at_the_failed_command(run, server):
    def first_time(handler):
        return server.asked["QM1"].count(handler.mqsc) == 1 and "TOPIC" in handler.mqsc

    server.faults["QM1"] = lambda x: first_time(x) and x.send(503)
    assert [x["command"] for x in records_of(run())] == EVERY_COMMAND
    assert len(server.asked["QM1"]) == len(EVERY_COMMAND) + 1


def test_a_server_that_asks_to_wait_beyond_the_deadline_is_not_asked_again(run, server):
    server.faults["QM1"] = lambda x: x.send(429, Retry_After=3600)
    assert "429" in gap_of(run())
    assert len(server.requests) == 1


def cut_off(handler):
    handler.close_connection = True
    return handler.send(200, b'{"commandResponse": [', Content_Length=999)


PARTLY = reply_of((0, ["AMQ8409I: x.   QUEUE(A)   TYPE(QLOCAL)"]), (2035, ["AMQ8135E: No."]))
FAULTS = {
    "not authorized": (refuse("QUEUE"), 1),
    "partly authorized": (lambda x: x.send(200, PARTLY), 1),
    "failed without a reason": (lambda x: x.send(200, reply_of((3008, []))), 1),
    "z/OS security": (
        lambda x: x.send(200, zos_reply("CSQ9016E ]Q ' DISPLAY' denied", code=32)),
        1,
    ),
    "z/OS only accepted": (lambda x: x.send(200, zos_reply("CSQM137I ]Q command accepted")), 1),
    "forbidden": (lambda x: x.send(403, http_error("MQWB0113E: No role.")), 1),
    "huge": (lambda x: x.send(200, b" " * (2 << 20)), 1),
    "server error": (lambda x: x.send(500, b"<html>"), 2),
    "login page": (lambda x: x.send(200, b"<html>"), 2),
    "other JSON": (lambda x: x.send(200, {"commandResponse": [{"completionCode": 0}, 1]}), 2),
    "cut off": (cut_off, 2),
}


@pytest.mark.parametrize(("fault", "attempts"), FAULTS.values(), ids=FAULTS)
def test_a_fault_midway_leaves_every_view_unknown(run, server, fault, attempts):
    server.faults["QM1"] = lambda x: x.mqsc == client.QUEUES and fault(x)
    replies = run()
    assert server.asked["QM1"].count(client.QUEUES) == attempts
    (record,) = records_of(replies)
    assert record["gap"] == gap_of(replies) != ""
    rows = meaning(replies)
    assert {(table, x["whole"]) for table, x in rows} == {("views", False), ("captures", False)}
    assert {"queues", "cluster_channels", "channel_status"} <= {x.get("table") for _, x in rows}


@pytest.mark.parametrize(
    "fault",
    [hang, trickle(b"HTTP/1.1 200 OK\r\nX:"), trickle(b"HTTP/1.1 200 OK\r\n\r\n")],
    ids=["silent", "headers", "body"],
)
def test_an_endless_reply_times_out(run, server, fault):
    server.faults["QM1"] = fault
    assert "did not reply" in gap_of(run(limits={"timeout": 0.3, "retries": 0}))


def test_the_deadline_ends_running_and_waiting_requests(run, server):
    server.faults["*"] = hang
    replies = run(["QM1", "QM2"], {"concurrency": 1, "deadline": 0.3})
    assert ["--deadline" in x.gap for x in replies.qmgrs] == [True, True]
    assert "QM2" not in server.asked


def test_an_interrupted_run_leaves_no_folder(run, server, tmp_path):
    def interrupt(_stage, done, _total):
        if done:
            raise KeyboardInterrupt

    server.faults["QM2"] = hang
    with pytest.raises(KeyboardInterrupt):
        run(["QM1", "QM2"], progress=interrupt)
    assert list((tmp_path / "out").iterdir()) == []


def test_another_queue_managers_reply_is_a_gap(run, server):
    server.qmgrs["QM1"] = lone_qmgr("QM9")
    assert "does not show QM1" in gap_of(run())


def test_optional_commands_may_be_refused_or_unsupported(run, server):
    server.faults["QM1"] = refuse("AUTHREC")
    server.qmgrs["QM1"].define("qmgr", "QM1", CMDLEVEL="0905")
    replies = run()
    assert (gap_of(replies), len(replies.qmgrs[0].refused)) == ("", 1)
    assert server.asked["QM1"] == [x for x in EVERY_COMMAND if "APSTATUS" not in x]


def test_zos_replies_give_the_same_rows(run, server):
    server.qmgrs = demo_cluster()
    names = ["HUB1", "SHOP1"]
    distributed = run(names)
    for name in names:
        server.qmgrs[name].is_zos = True
    zos = run(names)
    for index in range(len(names)):
        assert meaning(zos, index) == [
            x
            for x in meaning(distributed, index)
            if x[0] != "authorities"
            and x[1].get("subject") not in ("LISTENER", "LSSTATUS", "AUTHREC", "APSTATUS")
            and "chlauth" not in (x[1].get("kind"), x[1].get("subject", "").lower())
        ]
        assert zos.qmgrs[index].refused == ()
    whole = {x["table"] for table, x in meaning(zos) if table == "views" and x["whole"]}
    assert whole == {"cluster_channels", "queues"}


def test_unusual_names_reach_their_queue_manager_and_get_their_own_file(run, server):
    names = ["A/B", "A%2FB", ".QM", "../QM", "qm1", "QM1"]
    server.qmgrs = {x: lone_qmgr(x) for x in names}
    replies = run(names)
    files = {x.name.lower() for x in replies.folder.iterdir() if not x.name.startswith(".")}
    assert (replies.gaps, len(files)) == ([], len(names))


def test_secrets_in_replies_and_errors_are_masked(run, server):
    def echo(handler):
        return handler.send(500, http_error(f"{PASSWORD} {handler.headers['Authorization']}"))

    qmgr = server.qmgrs["QM1"]
    qmgr.define("qmgr", "QM1", SSLCRYP="GSK_PKCS11=/lib.so;label;hunter2;", DEFXMITQ="OUT")
    qmgr.define("channel", "TO.X", CHLTYPE="SDR", PASSWORD="hunter2", SCYDATA="hunter2", XMITQ="X")  # noqa: S106
    server.faults["QM2"] = echo
    replies = run(["QM1", "QM2"])
    saved = "".join(str(json.loads(x.read_text())) for x in replies.folder.iterdir())
    for secret in ("hunter2", PASSWORD, server.requests[0][1]["Authorization"].split()[1]):
        assert secret not in saved + repr(replies)
    assert {"OUT", "X"} <= {x.get("defxmitq") or x.get("xmitq") for _, x in meaning(replies)}


def test_a_description_does_not_hide_other_attributes(run, server):
    for number, text in enumerate(["a (b", "a) b", "not PUT(ENABLED)", "password (see wiki"]):
        server.qmgrs["QM1"].define("queue", f"Q{number}", TYPE="QLOCAL", DESCR=text, USAGE="XMITQ")
    queues = [x for table, x in meaning(run()) if table == "queues" and x["queue"] != "WORK"]
    assert [x["usage"] for x in queues] == ["XMITQ"] * 4


def application(balanced, count):
    return {"APPLNAME": "A", "CLUSTER": "U", "COUNT": count, "BALANCED": balanced, "TYPE": "APPL"}


def test_only_lasting_changes_change_the_digest(run, server):
    qmgr = server.qmgrs["QM1"]

    def digest(**attributes):
        qmgr.define("queue", "WORK", TYPE="QLOCAL", **attributes)
        return run().digest

    qmgr.applications = [application("YES", "4")]
    first = digest()
    qmgr.define("queue", "AMQ.65A1", TYPE="QLOCAL", DEFTYPE="TEMPDYN", IPPROCS="0")
    qmgr.applications = [application("YES", "6")]
    assert digest(CURDEPTH="7", IPPROCS="3", ALTDATE="2026-10-01") == first
    stranded = digest(IPPROCS="0", CURDEPTH="5")
    assert digest(IPPROCS="0", CURDEPTH="4200") == stranded
    others = {first, stranded, digest(IPPROCS="0"), digest(PUT="DISABLED"), digest(DESCR="new")}
    qmgr.applications = [application("NO", "6")]
    assert len({*others, digest()}) == 6
