"""Servers on loopback for lakes at `abfss://` and `gs://`."""

import base64
import hmac
import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from email.utils import formatdate
from http.client import HTTPConnection
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from clwl_spark.spark.runtime import cache_folder
from support.platforms.object_stores import BUCKET, HOST, s3_server
from support.platforms.ports import free_port
from support.platforms.store_faults import Handler, proxy_before

AZURITE = "azurite@3.35.0"
ACCOUNT = "parcels"
ACCOUNT_KEY = base64.b64encode(b"planted key of the account").decode()
CONTAINER = f"abfss://{BUCKET}@{ACCOUNT}.dfs.core.windows.net"
FAKE_GCS = "github.com/fsouza/fake-gcs-server@v1.56.1"
SERVICE_ACCOUNT = "router@parcels.example"


@dataclass(frozen=True)
class Store:
    """A store that runs: its root's URI, its address, and a variable with a key and a wrong one."""

    root: str
    endpoint: str
    variable: str
    key: str
    wrong_key: str
    of_writers: dict[str, str] = field(default_factory=dict)
    """Variables that whoever commits needs beside these."""


@contextmanager
def azure_store(folder: Path) -> Iterator[Store]:
    """Microsoft's emulator of Azure's blobs, with an empty container."""
    with azurite(folder) as address:
        _create_container(address)
        yield Store(
            CONTAINER,
            f"http://{address}/{ACCOUNT}",
            "AZURE_STORAGE_ACCOUNT_KEY",
            ACCOUNT_KEY,
            base64.b64encode(b"planted key of nobody").decode(),
            # It cannot list from a name on (`startFrom`), as Azure does: delta-rs must know.
            {"AZURE_STORAGE_USE_EMULATOR": "true", "AZURITE_BLOB_STORAGE_URL": f"http://{address}"},
        )


@contextmanager
def azurite(folder: Path, *options: str) -> Iterator[str]:
    """Host and port of that emulator, which has one account; npm installs it, once."""
    home = cache_folder(os.environ) / "platforms" / AZURITE
    program = home / "node_modules" / ".bin" / "azurite-blob"
    if not program.exists():
        subprocess.run(["npm", "install", "--silent", "--prefix", home, AZURITE], check=True)
    words = ["--blobHost", HOST, "--blobPort", "0", "--silent", "--disableTelemetry", *options]
    with subprocess.Popen(
        [program, *words, "--inMemoryPersistence", "--skipApiVersionCheck"],
        env=os.environ | {"AZURITE_ACCOUNTS": f"{ACCOUNT}:{ACCOUNT_KEY}"},
        cwd=folder,
        stdout=subprocess.PIPE,
        text=True,
    ) as server:
        try:
            said = (re.search(r"listens on https?://(\S+)", x) for x in server.stdout)
            yield next(filter(None, said))[1]
        finally:
            server.kill()


def _create_container(address: str) -> None:
    """By a request that is signed with the account's shared key."""
    path = f"/{ACCOUNT}/{BUCKET}"
    headers = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
    lines = [*map(":".join, headers.items()), f"/{ACCOUNT}{path}", "restype:container"]
    signed = "\n".join(["PUT", *[""] * 11, *lines]).encode()
    signature = base64.b64encode(hmac.digest(base64.b64decode(ACCOUNT_KEY), signed, "sha256"))
    headers["Authorization"] = f"SharedKey {ACCOUNT}:{signature.decode()}"
    server = HTTPConnection(address)
    server.request("PUT", f"{path}?restype=container", headers=headers)
    assert server.getresponse().status == 201
    server.close()


@contextmanager
def google_store(folder: Path) -> Iterator[Store]:
    """A stand-in for Cloud Storage: its XML API is that of S3, but for who asks and conditions."""
    with s3_server(folder, anonymous=True) as server, proxy_before(server, _AsGoogle) as proxy:
        keys = map(key_of, (SERVICE_ACCOUNT, "nobody@parcels.example"))
        yield Store(f"gs://{BUCKET}", proxy.endpoint, "GOOGLE_SERVICE_ACCOUNT_KEY", *keys)


@contextmanager
def fake_gcs(folder: Path) -> Iterator[str]:
    """The address of an emulator of Cloud Storage's JSON API, with a bucket; Go installs it."""
    home = cache_folder(os.environ) / "platforms" / FAKE_GCS.rpartition("/")[2]
    if not (home / "fake-gcs-server").exists():
        subprocess.run(["go", "install", FAKE_GCS], env=os.environ | {"GOBIN": home}, check=True)
    (folder / "buckets" / BUCKET).mkdir(parents=True)
    port = free_port()
    address = f"http://{HOST}:{port}"
    words = f"-scheme http -host {HOST} -port {port} -external-url {address} -backend memory"
    program = [home / "fake-gcs-server", *words.split(), "-data", "buckets", "-log-level", "error"]
    with subprocess.Popen(program, cwd=folder) as server:
        try:
            yield address
        finally:
            server.kill()


def key_of(account: str, **more: str) -> str:
    """A new key of a service account, as Google's JSON."""
    key = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    found = {"private_key": key.decode(), "private_key_id": "1", "client_email": account}
    return json.dumps(found | more)


class _AsGoogle(Handler):
    """Lets in tokens that name the service account, and says their conditions in S3's words."""

    def _asked(self, body: bytes) -> tuple[int, dict[str, str], bytes]:
        claims = self.headers.get("Authorization", "").partition(".")[2].partition(".")[0]
        if SERVICE_ACCOUNT.encode() not in base64.urlsafe_b64decode(f"{claims}=="):
            return 403, {}, b""
        del self.headers["Authorization"]
        if self.headers.get("x-goog-if-generation-match") == "0":
            self.headers["If-None-Match"] = "*"
        return super()._asked(body)
