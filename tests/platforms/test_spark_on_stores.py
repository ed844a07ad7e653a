"""Apache Spark with Hadoop's file systems: a lake in a store has the rows of one on the disk.

It is told of the store by `[storage]` and the environment, as the engine `embedded` is.
"""

import json
import os
import shutil
import subprocess

import pytest
from support.lakes.working_day import MORNING, OF_THE_NIGHT, assert_as_on_the_disk, worked
from support.platforms.object_stores import BUCKET, HOST, SECRET, Server, s3_server
from support.platforms.other_stores import (
    ACCOUNT,
    ACCOUNT_KEY,
    CONTAINER,
    SERVICE_ACCOUNT,
    azurite,
    fake_gcs,
    key_of,
)
from support.platforms.platform_jars import (
    ABFS,
    ABFS_EXCLUDED,
    GCS,
    S3A,
    S3A_EXCLUDED,
    platform_jars,
    shaded_jar,
)
from support.platforms.store_faults import Handler, proxy_before

from clwl_spark.spark.filesystem import access
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.java import java_home

pytestmark = pytest.mark.timeout(2400)
TOKEN = "planted-access-token"  # noqa: S105


@pytest.fixture(autouse=True)
def _without_credentials(monkeypatch):
    for name in access.store_variables():
        monkeypatch.delenv(name)


def assert_at_home(folder, settings, jars, secret, commands=MORNING):
    """The same answers and rows; the secret is in nothing that was said, with `--verbose`."""
    given = settings | {"spark.jars": ",".join(map(str, jars))}
    said = assert_as_on_the_disk(folder, commands, given)
    assert not [x for x in ("answers", "stderr") if secret in (folder / "there" / x).read_text()]
    return said


def test_s3a_by_spark_then_without_java(tmp_path, monkeypatch):
    commands = (*MORNING, "load ../puts.csv", "route --engine spark")
    jars = platform_jars(S3A, S3A_EXCLUDED)
    with s3_server(tmp_path) as server:
        for name, value in server.environment.items():
            monkeypatch.setenv(name, value)
        settings = {"lake": f"s3a://{BUCKET}/lake", "storage.endpoint": server.endpoint}
        said = assert_at_home(tmp_path, settings, jars, SECRET, commands)
        assert [said[x]["engine"] for x in commands if x.startswith("route")] == ["spark"] * 2
        later = OF_THE_NIGHT["puts.csv"].replace("SHOP1", "SHOP2")
        (tmp_path / "later.csv").write_text(later)
        back = ("load ../later.csv", "route", "state verify")
        _, routed, _ = worked(tmp_path / "back", back, settings | {"engine": "embedded"})
        assert routed["messages"] == later.count("SHOP2")


def test_abfss(tmp_path, monkeypatch):
    keys, word = tmp_path / "loopback.pfx", "loopback"
    keytool = (
        java_home(cache_folder(os.environ), os.environ).executable.resolve().with_name("keytool")
    )
    made = f"-genkeypair -keyalg RSA -dname CN={HOST} -ext SAN=ip:{HOST} -storepass {word}"
    subprocess.run([keytool, *made.split(), "-keystore", keys], check=True)
    trust = f"-Djavax.net.ssl.trustStore={keys} -Djavax.net.ssl.trustStorePassword={word}"
    jars = platform_jars(ABFS, ABFS_EXCLUDED)
    with azurite(tmp_path, "--cert", str(keys), "--pwd", word) as address:
        monkeypatch.setenv("JAVA_TOOL_OPTIONS", trust, prepend=" ")
        monkeypatch.setenv("AZURE_STORAGE_ACCOUNT_KEY", ACCOUNT_KEY)
        settings = {
            "lake": f"{CONTAINER}/lake",
            "storage.endpoint": f"https://{address}/{ACCOUNT}",
            "storage.retries": "2",
            # The emulator has blobs, and no hierarchical namespace.
            "spark.hadoop.fs.azure.account.hns.enabled": "false",
            "spark.hadoop.fs.azure.fns.account.service.type": "BLOB",
            "spark.hadoop.fs.azure.createRemoteFileSystemDuringInitialization": "true",
        }
        assert_at_home(tmp_path, settings, jars, ACCOUNT_KEY)


class Tokens(Handler):
    """Gives a token to whoever asks: the emulator has no service for that."""

    def _asked(self, _):
        token = {"access_token": TOKEN, "expires_in": 3600, "token_type": "Bearer"}
        return 200, {"Content-Type": "application/json"}, json.dumps(token).encode()


@pytest.mark.skipif(not all(map(shutil.which, ("go", "mvn"))), reason="needs Go and Maven")
def test_gs(tmp_path, monkeypatch):
    with fake_gcs(tmp_path) as address, proxy_before(Server(0), Tokens) as tokens:
        key = tmp_path / "key.json"
        more = {"type": "service_account", "client_id": "1", "token_uri": tokens.endpoint}
        key.write_text(key_of(SERVICE_ACCOUNT, **more))
        monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", str(key))
        settings = {"lake": f"gs://{BUCKET}/lake", "storage.endpoint": address}
        settings["spark.hadoop.fs.gs.operation.move.enable"] = "false"  # the emulator only copies
        assert_at_home(tmp_path, settings, [shaded_jar(GCS)], TOKEN)
        assert tokens.seen
