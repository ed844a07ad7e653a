import json
import sys
import threading
import time
from base64 import b64encode

import jsonschema
import pytest
from support.lakes import served_lakes
from support.mq_output.evidence_texts import attempt

from clwl_spark import cli
from clwl_spark.tools.explorer import api
from clwl_spark.tools.explorer.guard import Access
from clwl_spark.tools.explorer.server import RequestLimits, listen

pytestmark = pytest.mark.full

ORDERS = {"qmgr": "QM1", "object_name": "ORDERS"}
FIX = "START CHANNEL(TO.QM3) ON QM1"


def shares(explanation):
    return {x["dest_qmgr"]: x["expected_share"] for x in explanation["routes"]}


def files(lake):
    return {x: x.stat().st_mtime_ns for x in (lake, *lake.rglob("*"))}


def test_the_server_shows_an_incident_as_soon_as_it_is_ingested(spark, tmp_path):
    with served_lakes.serving(spark, tmp_path / "lake") as client:
        assert client.send("").headers["content-type"].startswith("text/html")
        empty = client.get("lake")
        assert (empty["latest"], list(tmp_path.iterdir())) == (None, [])

        served_lakes.ingest(tmp_path / "lake")
        assert client.get("lake")["version"] != empty["version"]
        overview = client.get("overview")
        assert [(x["channel"], x["status"]) for x in overview["channels"]] == [
            ("TO.QM3", "RETRYING")
        ]
        assert overview["without_reader"] == [{"qmgr": "QM3", "queue": "ORDERS", "curdepth": 12}]
        assert shares(client.get("explain", **ORDERS)) == {"QM2": 1}
        after = client.get("what-if/explain", **ORDERS, change=FIX)["after"]
        assert shares(after) == {"QM2": 0.5, "QM3": 0.5}
        assert client.send("api/lake", headers={"Host": "other.example"}).status_code == 403


@pytest.mark.slow
def test_the_edges_of_an_endless_loop_have_no_share(client):
    ring = [
        f"DEFINE QREMOTE(RING) RNAME(RING) RQMNAME(QM{to}) ON QM{at}" for to, at in ("23", "32")
    ]
    path = client.get("path", qmgr="QM2", object_name="RING", change=ring)
    shares = [edge["share"] for edge in path["request"]["edges"]]
    assert None in shares
    json.dumps(path, allow_nan=False)


def test_a_changed_trace_is_not_taken_from_the_cache_of_the_snapshot(client):
    unchanged = client.get("trace", **ORDERS)
    traces = client.get("what-if/trace", **ORDERS, change=FIX)
    assert traces["before"]["ends"] == unchanged["ends"]
    assert [(x["qmgr"], x["share"]) for x in traces["after"]["ends"]] == [
        ("QM2", 0.5),
        ("QM3", 0.5),
    ]
    assert client.get("trace", **ORDERS) == unchanged


def test_traffic_and_findings_name_their_objects(client):
    traffic = client.get("traffic")
    assert sum(x["messages"] for x in traffic["history"]["bars"]) == 42
    assert [(x["object_name"], x["reason"], x["messages"]) for x in traffic["failures"]] == [
        ("BROKEN", 2082, 2)
    ]
    gates = {x["gate"]: x["rows"] for x in client.get("findings")["gates"]}
    assert [(x["qmgr"], x["queue"]) for x in gates["instance-without-reader"]] == [
        ("QM3", "ORDERS")
    ]
    assert "picker" in gates["application-unbalanced"][0]["detail"]


@pytest.mark.slow
def test_no_request_writes_to_the_lake_not_even_a_replay(client, lake):
    before = files(lake)
    for path in ("lake", "overview", "estate", "findings", "traffic"):
        client.get(path)
    assert client.get("where", message="QM1:3")[0]["put_seq"] == 3
    assert client.get("what-if", change=FIX)["moved"] == 20
    response = client.send("api/what-if/replay", "POST", params={"change": FIX})
    *progress, last = map(json.loads, response.iter_lines())
    assert {name for line in progress for name in line} == {"progress"}
    assert last.get("error") is None
    assert (last["result"]["method"], last["result"]["moved"]) == ("replay", 20)
    assert files(lake) == before


def test_a_request_cannot_name_an_exit_or_a_file(client, tmp_path):
    script = tmp_path / "change.mqsc"
    script.write_text("Starting MQSC for queue manager QM2.\nALTER QLOCAL(ORDERS) PUT(DISABLED)\n")
    for path, parameters in [
        ("explain", {**ORDERS, "exit": "os:getcwd"}),
        ("what-if", {"change": FIX, "script": str(script)}),
        ("what-if", {"change": str(script)}),
        ("findings", {"gates": str(script)}),
        ("diff/review", {"before": "monday", "after": str(tmp_path)}),
        ("estate", {"snapshot": "../lake"}),
    ]:
        assert client.send(f"api/{path}", params=parameters).status_code == 400, parameters
    assert client.send("..%2Fserver.py").status_code == 404
    change = "ALTER QMGR CLWLEXIT('this:s') ON QM1"
    after = client.get("what-if/explain", **ORDERS, change=change)["after"]
    assert shares(after) == {"QM2": 1}
    assert "this" not in sys.modules


@pytest.mark.parametrize(
    ("path", "options", "status"),
    [
        ("api/lake", {"headers": {"Host": "localhost:9000"}}, 200),
        ("api/lake", {"headers": {"Host": "localhost.other.example"}}, 403),
        ("", {"headers": {"Host": "other.example"}}, 403),
        ("api/lake", {"headers": {"Origin": "http://other.example"}}, 403),
        ("api/lake", {"headers": {"Origin": "null"}}, 403),
        ("api/lake", {"headers": {"Sec-Fetch-Site": "cross-site"}}, 403),
        ("", {"headers": {"Sec-Fetch-Site": "cross-site"}}, 200),
        ("api/lake", {"data": "x"}, 413),
        ("api/search", {"params": {"text": "x" * 40_000}}, 414),
        ("api/explain", {"params": {**ORDERS, "bind": "SOMETIMES"}}, 400),
        ("api/what-if", {"params": {"change": [FIX] * 101}}, 400),
        ("api/review", {"method": "POST", "headers": {"Origin": "http://other.example"}}, 403),
        ("api/review", {"method": "POST", "json": {"text": "x" * 2**20}}, 413),
        ("api/review", {"method": "POST", "json": {"text": " "}}, 400),
        ("api/review", {"method": "POST", "data": "{"}, 400),
        ("api/diagnose", {"method": "POST", "json": {"files": []}}, 400),
        ("api/diagnose", {"method": "POST", "json": {"paths": ["AMQERR01.LOG"]}}, 400),
        ("docs", {}, 404),
    ],
)
def test_requests_are_checked(client, path, options, status):
    response = client.send(path, **options)
    assert response.status_code == status
    assert "default-src 'none'" in response.headers["content-security-policy"]
    assert status == 200 or response.json()["error"]


@pytest.mark.quick
def test_every_address_gets_a_token_of_its_own():
    hosts = ("127.0.0.1", "::1", "localhost", "0.0.0.0", "", "::", "mq.example")  # noqa: S104
    tokens = {Access.for_address(host, token=given).token for host in hosts for given in (None, "")}
    assert len(tokens - {None, ""}) == 2 * len(hosts)
    behind_proxy = Access.for_address("127.0.0.1", ["MQ.example"])
    assert behind_proxy.token
    assert behind_proxy.accepts("mq.example:443")
    assert not behind_proxy.accepts("other.example")


@pytest.mark.core
def test_a_token_is_accepted_as_a_header_or_once_in_the_url(spark, tmp_path):
    access = Access.for_address("127.0.0.1")
    with served_lakes.serving(spark, tmp_path, access) as client:
        for path in ("", "?token=", "?token=wr%C3%B6ng", "api/lake", "api/openapi.json"):
            assert client.send(path, token=None).status_code == 401
        assert client.send("api/lake", token=access.token).ok
        page = client.send(f"?token={access.token}&view=traffic", token=None)
        assert (page.status_code, page.url) == (200, f"{client.url}?view=traffic")
        assert client.send("api/lake", token=None, cookies=page.history[0].cookies).ok


def test_the_url_that_starts_a_browser_works_only_once(spark, tmp_path):
    access = Access.for_address("127.0.0.1")
    with served_lakes.serving(spark, tmp_path, access) as client:
        query = access.single_use_url(f"{client.url}?token={access.token}").removeprefix(client.url)
        assert access.token not in query
        assert [client.send(query, token=None).status_code for _ in range(2)] == [200, 401]


@pytest.mark.slow
def test_slow_and_failing_requests_do_not_stop_the_server(spark, tmp_path, monkeypatch):
    release = threading.Event()

    def stuck(_context):
        release.wait()
        raise RuntimeError("internal detail")

    monkeypatch.setattr(api, "period_traffic", stuck)
    monkeypatch.setattr("clwl_spark.tools.explorer.server._warm_up", lambda _: None)
    limits = RequestLimits(threads=2, queue=0, seconds=2)
    with served_lakes.serving(spark, tmp_path, limits=limits) as client:
        try:
            assert client.send("api/traffic").status_code == 504
            assert client.get("lake")["snapshots"] == []
            assert client.send("api/traffic").status_code == 504
            assert client.send("api/lake").status_code == 503
            assert client.send("").ok
        finally:
            release.set()
        # The released threads may need longer than a request's limit to finish.
        while (response := client.send("api/traffic")).status_code in (503, 504):
            time.sleep(0.1)
        assert response.status_code == 500
        assert "internal detail" not in response.text
        assert client.get("lake")["snapshots"] == []


def test_the_openapi_document_describes_every_endpoint(client):
    paths = client.get("openapi.json")["paths"]
    assert set(paths) == {x.path for x in api.router.routes}
    assert "object_name" in {x["name"] for x in paths["/api/explain"]["get"]["parameters"]}


@pytest.mark.parametrize("path", sorted({x.path for x in api.router.routes}))
def test_a_response_matches_its_schema(client, path):
    operations = client.get("openapi.json")["paths"][path]
    for method, operation in operations.items():
        check_schema(client, path, method, operation)


def check_schema(client, path, method, operation):
    names = {"/api/queue-manager": "QM2", "/api/instances": "ORDERS", "/api/code": "2085"}
    values = ORDERS | {"change": FIX, "name": "TO.QM3", "kind": "channel", "message": "QM1:3"}
    values |= {"before": "monday", "after": "monday", "reply_to": "BROKEN"}
    values |= {"name": names[path]} if path in names else {}
    values |= {"kind": "queue", "name": "ORDERS"} if path == "/api/flows" else {}
    if path == "/api/traffic/messages":
        values["cause"] = client.get("traffic")["history"]["causes"][0]["id"]
    values |= {"kind": "queue", "name": "ORDERS"} if path.startswith("/api/traffic/") else {}
    known = {x["name"] for x in operation.get("parameters", [])}
    body = {"text": "DELETE QLOCAL(ORDERS)", "qmgr": "QM2"}
    if path == "/api/diagnose":
        body = {
            "files": [{"name": "log", "content": b64encode(attempt("AMQ9202E").encode()).decode()}]
        }
    response = client.send(
        path[1:],
        method,
        params={x: y for x, y in values.items() if x in known},
        json=body if "requestBody" in operation else None,
    )
    assert response.ok, response.text
    schema = operation["responses"]["200"]["content"][response.headers["content-type"]]["schema"]
    for line in response.iter_lines():
        jsonschema.validate(json.loads(line), schema | {"additionalProperties": False})


def test_a_port_in_use_is_a_usage_error(tmp_path, capsys):
    with listen("127.0.0.1", 0) as taken:
        port = str(taken.getsockname()[1])
        assert cli.main(["serve", "--lake", str(tmp_path), "--port", port]) == 2
    assert "--port" in capsys.readouterr().err


@pytest.mark.slow
def test_a_put_on_a_queue_manager_that_is_down_does_not_arrive(client):
    path = client.get("path", **ORDERS, change="ENDMQM QM1")
    (node,) = path["request"]["nodes"]
    assert (path["verdict"], node["endings"][0]["cause"]) == ("harm", "QMGR_DOWN")
