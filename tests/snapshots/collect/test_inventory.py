"""Reading an inventory: defaults, the forms that people write, and errors that leak no secret."""

import ssl

import pytest

from clwl_spark.errors import InputError
from clwl_spark.snapshots.collect.inventory import read_inventory

HEAD = "user: clwl\npassword_env: MQ_PW\n"
ONE = "queue_managers:\n- name: QM1\n  url: https://a.example:9443\n"
API = "https://a.example:9443/ibmmq/rest"


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.setenv("MQ_PW", "from-env")

    def read(text, encoding="utf-8"):
        path = tmp_path / "inventory.yml"
        path.write_bytes(text.encode(encoding))
        return read_inventory(path)

    return read


def test_a_queue_manager_inherits_from_its_gateway_and_the_defaults(read, tmp_path):
    (tmp_path / "pw").write_bytes("\ufeff “odd” pass \r\n".encode())
    one, two, three = read(
        HEAD + ONE + "  user: other\n  password_file: pw\n- {name: '007', gateway: QM1}\n"
        "- {name: NO, url: b.example, auth: Token}\n"
    )
    assert (two.name, two.gateway, two.urls, two.user) == ("007", "QM1", one.urls, "other")
    assert two.password == " “odd” pass "  # noqa: S105
    assert (three.name, three.auth, three.user, three.password) == (
        "NO",
        "token",
        "clwl",
        "from-env",
    )
    assert three.tls.verify_mode == ssl.CERT_REQUIRED
    assert "from-env" not in repr(three)


def test_plain_names_share_one_gateway(read):
    gateway, other = read(HEAD + "url: a.example\ngateway: GW\nqueue_managers: [GW, QM2]")
    assert (gateway.gateway, other.gateway) == ("", "GW")


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("a.example:9443", [f"{API}/v2"]),
        ("https://a.example:9443/ibmmq/console/#/qmgr", [f"{API}/v2"]),
        ("https://a.example:9443/ibmmq/rest/v3/admin/", [f"{API}/v3"]),
        ("https://[::1]:9443/mq/", ["https://[::1]:9443/mq/ibmmq/rest/v2"]),
        ("a.example:9443, b.example", [f"{API}/v2", "https://b.example/ibmmq/rest/v2"]),
    ],
)
def test_urls_as_people_copy_them(read, url, expected):
    assert list(read(f"{HEAD}url: {url}\nqueue_managers: [QM1]")[0].urls) == expected


def test_a_file_saved_by_powershell(read):
    text = (HEAD + ONE).replace("queue_managers", "Queue-Managers").replace("\n", "\r\n")
    assert [x.name for x in read(text, "utf-16")] == ["QM1"]


@pytest.mark.parametrize(
    ("text", "line", "named"),
    [
        (HEAD + ONE + "  password: *hunter2\n", 6, "password_env"),
        (HEAD + ONE.replace("//", "//clwl:hunter2@"), 5, "password_env"),
        (HEAD + ONE.replace(":9443", "/?p=hunter2"), 5, "query"),
        (HEAD + ONE + "  user: clwl:hunter2\n", 6, "password_env"),
        (HEAD + ONE + "  password_env: hunter2\n", 6, "not set"),
        (HEAD + ONE + "  password_file: hunter2\n", 6, "not a file"),
        (HEAD + ONE + "  proxy: http://u:hunter2@p.example\n", 6, "proxy"),
        (HEAD + ONE.replace("https", "http"), 5, "https://"),
        (HEAD + ONE.replace("9443", "hunter2"), 5, "invalid URL"),
        (HEAD + ONE + "  name: QM2\n", 6, "twice"),
        (HEAD + ONE + "- QM1\n", 6, "twice"),
        (HEAD + ONE + "- QM2\n", 6, "no address"),
        (HEAD + ONE + "- name: QM 2\n", 6, "name"),
        (HEAD + ONE + "  gatway: QM2\n", 6, "'gateway'"),
        (HEAD + ONE + "  verify: ca.pem\n", 6, "ca_file"),
        (HEAD + ONE + "  ca_file: inventory.yml\n", 6, "PEM"),
        (HEAD + ONE + "  cert_file: inventory.yml\n", 6, "PEM"),
        (HEAD + ONE + "  auth: certificate\n", 4, "cert_file"),
        (HEAD + "queue_managers: []\n", 3, "list"),
        (ONE, 2, "credentials"),
    ],
)
def test_an_error_names_its_line_and_no_password(read, text, line, named):
    with pytest.raises(InputError) as raised:
        read(text)
    problem = str(raised.value).partition(f"inventory.yml:{line}: ")[2]
    assert named in problem
    assert "hunter2" not in problem
