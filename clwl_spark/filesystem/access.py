"""Credentials and options for object stores, for each library that reads them."""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import lru_cache
from typing import Annotated, Any, Final
from urllib.parse import urlsplit

from pydantic import BaseModel, ConfigDict, Field

from clwl_spark.filesystem.locations import parts_of, store_kind

# MERGED access:
# How this process reaches object stores: one set of settings for all who read and write there.
#
# delta-rs and `obstore` take the same options; Arrow and Sail have words of their own for them.
# Credentials are none of them: each takes these from the environment (`AWS_ACCESS_KEY_ID` …) or
# from
# the role of the machine, so that no setting, table, log or plan has any.


_REGIONS: Final = ("AWS_REGION", "AWS_DEFAULT_REGION")
_ENDPOINTS: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"),
    "azure": ("AZURE_ENDPOINT", "AZURE_STORAGE_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
}
"""Variables that may have a store's address, by its kind; the libraries are told the last one."""
_ALLOW_HTTP: Final = {"s3": "AWS_ALLOW_HTTP", "azure": "AZURE_ALLOW_HTTP"}
"""The client of Google's store allows it by itself."""
_FIRST_WAIT: Final = timedelta(milliseconds=100)
_LONGEST_WAIT: Final = timedelta(seconds=5)


class Storage(BaseModel):
    """The settings of `[storage]`; `conf/default.toml` has their meaning and defaults."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    endpoint: Annotated[str, Field(pattern=r"^(https?://[\w.:\[\]-]+(/\w+)?/?)?$")] = ""
    region: Annotated[str, Field(pattern=r"^[\w-]*$")] = ""
    timeout_seconds: Annotated[int, Field(ge=1, le=3600)] = 30
    retries: Annotated[int, Field(ge=0, le=100)] = 10

    def endpoint_of(self, kind: str) -> str:
        """The address of a kind of store (`store_kind`); '' = the provider's own."""
        return (self.endpoint or _first_variable(_ENDPOINTS[kind])).rstrip("/")

    @property
    def s3_region(self) -> str:
        """The bucket's region; '' = neither settings nor environment name one."""
        return self.region or _first_variable(_REGIONS)


@dataclass(slots=True)
class _Process:
    """What this process was told; the stores that it reaches are those of one place."""

    storage: Storage


_PROCESS: Final = _Process(Storage())


_PREFIXES: Final = ("AWS_", "AZURE_", "GOOGLE_")


def variables() -> dict[str, str]:
    """The environment's variables that stores' libraries look at, credentials among them."""
    return {x: os.environ[x] for x in os.environ if x.startswith(_PREFIXES)}


def take_variables(given: Mapping[str, str]) -> None:
    """Have these of another process, and none but these."""
    for name in variables():
        del os.environ[name]
    os.environ.update(given)


def use(storage: Storage) -> None:
    """From now on, this process reaches object stores in this way.

    It is the process's, as the credentials in its environment are: Sail and the stores' own
    libraries know no other scope.
    """
    if storage != _PROCESS.storage:
        _PROCESS.storage = storage
        arrow_store.cache_clear()
        object_store.cache_clear()


def in_use() -> Storage:
    """How this process reaches object stores, for a process that it starts."""
    return _PROCESS.storage


def options(place: str) -> dict[str, str]:
    """The options of delta-rs for a place; none for a folder of this machine."""
    kind = store_kind(place)
    if not kind:
        return {}
    storage = in_use()
    given = {
        "timeout": f"{storage.timeout_seconds}s",
        "max_retries": str(storage.retries),
        "retry_timeout": f"{int(_all_tries(storage).total_seconds())}s",
    }
    return given | _address(storage, kind)


def sail_variables() -> dict[str, str]:
    """What Sail takes from the environment, as long as its session lives."""
    return {x: y for kind in _ENDPOINTS for x, y in _address(in_use(), kind).items()}


def _address(storage: Storage, kind: str) -> dict[str, str]:
    """Where a kind of store is, as options that are variables of the environment as well."""
    endpoint = storage.endpoint_of(kind)
    given = {
        _ENDPOINTS[kind][-1]: endpoint,
        "AWS_REGION": storage.s3_region if kind == "s3" else "",
    }
    if endpoint.startswith("http:") and kind in _ALLOW_HTTP:
        given[_ALLOW_HTTP[kind]] = "true"
    return {name: value for name, value in given.items() if value}


def _first_variable(names: tuple[str, ...]) -> str:
    return next((os.environ[x] for x in names if os.environ.get(x)), "")


@lru_cache(maxsize=16)
def object_store(root: str) -> Any:  # noqa: ANN401  (obstore's stores have no common class)
    """The store at a root, such as s3://bucket, for small files.

    `obstore` is the library that delta-rs stands on, so that both mean the same by an option.
    """
    from obstore.store import from_url  # noqa: PLC0415  (20 ms that lakes in folders do without)

    kind, storage = store_kind(root), in_use()
    given: dict[str, Any] = {
        "config": {x: y for x, y in _address(storage, kind).items() if x != _ALLOW_HTTP.get(kind)},
        "client_options": {
            "timeout": timedelta(seconds=storage.timeout_seconds),
            "allow_http": storage.endpoint_of(kind).startswith("http:"),
        },
        "retry_config": {
            "max_retries": storage.retries,
            "retry_timeout": _all_tries(storage),
            "backoff": {"init_backoff": _FIRST_WAIT, "max_backoff": _LONGEST_WAIT, "base": 2},
        },
    }
    return from_url(root, **given)


def _all_tries(storage: Storage) -> timedelta:
    return timedelta(seconds=storage.timeout_seconds * (storage.retries + 1))


@lru_cache(maxsize=16)
def arrow_store(root: str) -> Any:  # noqa: ANN401  (Arrow's file systems are not typed)
    """Arrow's file system below the root of a store, for Parquet files.

    Arrow's own clients of Azure and Google look for other credentials than delta-rs, `obstore`
    and Sail do (no account key, no SAS token, no key of a service account): there it is delta-rs'.
    """
    from deltalake.fs import DeltaStorageHandler  # noqa: PLC0415  (`clwl --help` does without)
    from pyarrow import fs  # noqa: PLC0415

    if store_kind(root) != "s3":
        return fs.PyFileSystem(DeltaStorageHandler(f"{root}/", options(root)))
    storage = in_use()
    given = {"region": storage.s3_region, "endpoint_override": storage.endpoint_of("s3")}
    buckets = fs.S3FileSystem(
        **{name: value for name, value in given.items() if value},
        request_timeout=storage.timeout_seconds,
        connect_timeout=storage.timeout_seconds,
        retry_strategy=fs.AwsStandardS3RetryStrategy(max_attempts=storage.retries + 1),
    )
    return fs.SubTreeFileSystem(root.partition("://")[2], buckets)


def within(place: str) -> tuple[Any, str]:
    """Arrow's file system for a place in an object store, and the place's path there."""
    root, below = parts_of(place)
    return arrow_store(root), below


# MERGED hadoop:
# `[storage]` and the environment in the words of Hadoop's file systems, for a session of Spark.
#
# No setting holds a secret: Hadoop puts a variable's value for `${env.NAME}` where it needs it.
#
# Sources: the manuals of hadoop-aws (S3A), hadoop-azure (ABFS) and the Cloud Storage connector.


_GCS: Final = "com.google.cloud.hadoop.fs.gcs"
_ACCOUNT_KEY: Final = "AZURE_STORAGE_ACCOUNT_KEY"


def spark_settings(place: str, *, is_prepared: bool) -> dict[str, str]:
    """Settings by which Spark reaches a place as this process does; none where it is no store.

    Args:
        place: of the lake.
        is_prepared: spark-submit has prepared the session. Its platform's file systems and roles
            are left alone, unless `[storage]` is set, or the environment names an address.
    """
    kind, storage = store_kind(place), in_use()
    if not kind or (is_prepared and storage == Storage() and not storage.endpoint_of(kind)):
        return {}
    given = {"s3": _s3a, "azure": _abfs, "gs": _gcs}[kind](storage)
    return {f"spark.hadoop.fs.{name}": value for name, value in given.items() if value}


def _s3a(storage: Storage) -> dict[str, str]:
    endpoint = storage.endpoint_of("s3")
    return {
        "s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem",
        "s3a.endpoint": endpoint,
        "s3a.endpoint.region": storage.s3_region,
        "s3a.path.style.access": "true" if endpoint else "",
        "s3a.connection.timeout": f"{storage.timeout_seconds}s",
        "s3a.retry.limit": str(storage.retries),
    }


def _abfs(storage: Storage) -> dict[str, str]:
    endpoint = urlsplit(storage.endpoint_of("azure"))
    return {
        "azure.account.key": f"${{env.{_ACCOUNT_KEY}}}" if _ACCOUNT_KEY in os.environ else "",
        # ABFS takes no other address than host:port, below which the account is: an emulator's.
        "azure.abfs.endpoint": endpoint.netloc if endpoint.port else "",
        "azure.http.read.timeout": str(storage.timeout_seconds * 1000),
        "azure.io.retry.max.retries": str(storage.retries),
    }


def _gcs(storage: Storage) -> dict[str, str]:
    endpoint = storage.endpoint_of("gs")
    return {
        "gs.impl": f"{_GCS}.GoogleHadoopFileSystem",
        "AbstractFileSystem.gs.impl": f"{_GCS}.GoogleHadoopFS",
        # Hadoop 3.5 has "64m" and "8m" for a client of its own; Google's takes numbers only.
        "gs.block.size": str(64 * 2**20),
        "gs.outputstream.buffer.size": str(8 * 2**20),
        "gs.auth.type": "APPLICATION_DEFAULT",
        "gs.storage.root.url": f"{endpoint}/" if endpoint else "",
        "gs.http.read-timeout": f"{storage.timeout_seconds}s",
        "gs.http.max.retry": str(storage.retries),
    }
