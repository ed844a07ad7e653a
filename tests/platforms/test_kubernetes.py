"""The manifests of conf/platforms are taken by a real API server of Kubernetes; it has no node."""

import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
import yaml
from cryptography.hazmat.primitives import serialization as pem
from cryptography.hazmat.primitives.asymmetric import rsa
from support.platforms.platform_home import system_program
from support.platforms.ports import free_port

FOLDER = Path(__file__).parents[2] / "conf" / "platforms"
MANIFESTS = ["kubernetes.yml", "kubernetes-spark.yml"]


def servers(folder, port):
    """The commands of etcd and of the API server."""
    key = rsa.generate_private_key(65537, 2048)
    plain = (pem.Encoding.PEM, pem.PrivateFormat.TraditionalOpenSSL, pem.NoEncryption())
    (folder / "key").write_bytes(key.private_bytes(*plain))
    (folder / "tokens").write_text("tests,admin,1,system:masters\n")
    store = f"http://127.0.0.1:{free_port()}"
    etcd = [
        system_program("etcd", "conda-forge's etcd"), f"--listen-client-urls={store}",
        f"--advertise-client-urls={store}", f"--listen-peer-urls=http://127.0.0.1:{free_port()}",
    ]  # fmt: skip
    api = [
        system_program("kube-apiserver", "conda-forge's kubernetes-server"),
        f"--etcd-servers={store}", "--bind-address=127.0.0.1", f"--secure-port={port}",
        "--advertise-address=192.0.2.1", "--cert-dir=certs", "--token-auth-file=tokens",
        "--authorization-mode=RBAC", "--service-account-issuer=tests",
        "--service-account-key-file=key", "--service-account-signing-key-file=key",
    ]  # fmt: skip
    return etcd, api


@pytest.fixture(scope="module")
def kubectl(tmp_path_factory):
    """Runs kubectl as the cluster's administrator, in a namespace of the strictest pod security."""
    folder, port = tmp_path_factory.mktemp("kubernetes"), free_port()
    command = [
        system_program("kubectl", "conda-forge's kubernetes-client"), "--namespace=mq",
        f"--server=https://127.0.0.1:{port}", "--token=tests", f"--cache-dir={folder / 'cache'}",
        f"--certificate-authority={folder / 'certs' / 'apiserver.crt'}",
    ]  # fmt: skip

    def run(*words, text=None):
        return subprocess.run(
            [*command, *words], input=text, capture_output=True, text=True, check=False
        )

    with ExitStack() as stack:
        log = stack.enter_context((folder / "log").open("w"))
        for server in servers(folder, port):
            process = subprocess.Popen(server, cwd=folder, stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)
        end = time.monotonic() + 180
        while run("get", "--raw=/readyz").returncode:
            assert time.monotonic() < end, (folder / "log").read_text()[-3000:]
            time.sleep(0.5)
        assert run("create", "namespace", "mq").returncode == 0
        strict = "pod-security.kubernetes.io/warn=restricted"
        assert run("label", "namespace", "mq", strict).returncode == 0
        yield run


def applied(kubectl, text):
    return kubectl("apply", "--validate=strict", "--warnings-as-errors", "-f", "-", text=text)


@pytest.mark.parametrize("name", MANIFESTS)
def test_it_is_taken_without_a_warning_where_pods_are_restricted(kubectl, name):
    done = applied(kubectl, (FOLDER / name).read_text())
    assert (done.returncode, done.stderr) == (0, "")


def test_a_field_that_kubernetes_has_not_would_be_told(kubectl):
    text = (FOLDER / MANIFESTS[0]).read_text().replace("concurrencyPolicy", "concurrency")
    assert 'unknown field "spec.concurrency"' in applied(kubectl, text).stderr


def test_the_driver_may_start_and_end_executors_and_may_not_read_secrets(kubectl):
    text = (FOLDER / MANIFESTS[1]).read_text()
    applied(kubectl, text)
    (cron,) = (x for x in yaml.safe_load_all(text) if x["kind"] == "CronJob")
    account = cron["spec"]["jobTemplate"]["spec"]["template"]["spec"]["serviceAccountName"]

    def may(verb, what):
        said = kubectl("auth", "can-i", verb, what, f"--as=system:serviceaccount:mq:{account}")
        return said.stdout.strip() == "yes"

    assert all(may(x, "pods") for x in ("create", "watch", "deletecollection"))
    assert may("create", "configmaps")
    assert not may("get", "secrets")
