"""Options for object stores, translated for each library that reads or writes them.

delta-rs and `obstore` take the same options, and Arrow, Sail and Hadoop have their own. Credentials
are not among them. Each library takes those from the environment or the machine's role, so that no
setting, table, log or plan contains any. Hadoop substitutes `${env.NAME}` where it needs one.

Sources: the manuals of hadoop-aws (S3A), hadoop-azure (ABFS) and the Cloud Storage connector.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import lru_cache
from typing import Annotated, Any, Final
from urllib.parse import urlsplit

from pydantic import BaseModel, ConfigDict, Field

from clwl_spark.rows import without_empty, without_keys
from clwl_spark.spark.filesystem.locations import split_store_uri, store_kind

_REGIONS: Final = ("AWS_REGION", "AWS_DEFAULT_REGION")
_ENDPOINTS: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"),
    "azure": ("AZURE_ENDPOINT", "AZURE_STORAGE_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
}
"""The variables that may have a store's address, by kind. The libraries are given the last one."""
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
        """Return the endpoint URL for s3, azure or gs; '' = the provider's default."""
        return (self.endpoint or _first_variable(_ENDPOINTS[kind])).rstrip("/")

    @property
    def s3_region(self) -> str:
        """The S3 region from the settings, or else from the environment; '' if neither has one."""
        return self.region or _first_variable(_REGIONS)


@dataclass(slots=True)
class _Process:
    """The storage settings of this process."""

    storage: Storage


_PROCESS: Final = _Process(Storage())


_PREFIXES: Final = ("AWS_", "AZURE_", "GOOGLE_")


def store_variables() -> dict[str, str]:
    """Return the AWS_, AZURE_ and GOOGLE_ environment variables, including credentials."""
    return {x: os.environ[x] for x in os.environ if x.startswith(_PREFIXES)}


def set_store_variables(given: Mapping[str, str]) -> None:
    """Replace all of this process's AWS_, AZURE_ and GOOGLE_ environment variables with these."""
    for name in store_variables():
        del os.environ[name]
    os.environ.update(given)


def use_storage(storage: Storage) -> None:
    """Set how this process reaches object stores from now on.

    The settings apply to the whole process, like the credentials in its environment, because Sail
    and the stores' libraries know no other scope.
    """
    if storage != _PROCESS.storage:
        _PROCESS.storage = storage
        arrow_store.cache_clear()
        object_store.cache_clear()


def current_storage() -> Storage:
    return _PROCESS.storage


def delta_options(location: str) -> dict[str, str]:
    """Return delta-rs' storage options for a location; none for a local folder."""
    kind = store_kind(location)
    if not kind:
        return {}
    storage = current_storage()
    limits = {
        "timeout": f"{storage.timeout_seconds}s",
        "max_retries": str(storage.retries),
        "retry_timeout": f"{int(_total_timeout(storage).total_seconds())}s",
    }
    return limits | _address_options(storage, kind)


def sail_variables() -> dict[str, str]:
    """Return the environment variables that give the Sail engine object stores' endpoints."""
    return {
        x: y for kind in _ENDPOINTS for x, y in _address_options(current_storage(), kind).items()
    }


def _address_options(storage: Storage, kind: str) -> dict[str, str]:
    endpoint = storage.endpoint_of(kind)
    given = {
        _ENDPOINTS[kind][-1]: endpoint,
        "AWS_REGION": storage.s3_region if kind == "s3" else "",
    }
    if endpoint.startswith("http:") and kind in _ALLOW_HTTP:
        given[_ALLOW_HTTP[kind]] = "true"
    return without_empty(given)


def _first_variable(names: tuple[str, ...]) -> str:
    """Return the value of the first of these environment variables that is set, or ''."""
    return next((os.environ[x] for x in names if os.environ.get(x)), "")


@lru_cache(maxsize=16)
def object_store(root: str) -> Any:  # noqa: ANN401  (obstore's stores have no common class)
    """Return the `obstore` client for a root such as s3://bucket, for small files.

    It uses the same library as delta-rs, so that an option means the same to both.
    """
    from obstore.store import from_url  # noqa: PLC0415  (20 ms that lakes in folders do without)

    kind, storage = store_kind(root), current_storage()
    given: dict[str, Any] = {
        "config": without_keys(_address_options(storage, kind), _ALLOW_HTTP.values()),
        "client_options": {
            "timeout": timedelta(seconds=storage.timeout_seconds),
            "allow_http": storage.endpoint_of(kind).startswith("http:"),
        },
        "retry_config": {
            "max_retries": storage.retries,
            "retry_timeout": _total_timeout(storage),
            "backoff": {"init_backoff": _FIRST_WAIT, "max_backoff": _LONGEST_WAIT, "base": 2},
        },
    }
    return from_url(root, **given)


def _total_timeout(storage: Storage) -> timedelta:
    """Return the time that an object store request may take with all of its retries."""
    return timedelta(seconds=storage.timeout_seconds * (storage.retries + 1))


@lru_cache(maxsize=16)
def arrow_store(root: str) -> Any:  # noqa: ANN401  (Arrow's file systems are not typed)
    """Return an Arrow file system for an object store's bucket, such as s3://bucket.

    Arrow's own clients for Azure and Google do not find the credentials that delta-rs, `obstore`
    and Sail use (account keys, SAS tokens, service account keys), so delta-rs' handler is used
    there.
    """
    from deltalake.fs import DeltaStorageHandler  # noqa: PLC0415  (`clwl --help` does without)
    from pyarrow import fs  # noqa: PLC0415

    if store_kind(root) != "s3":
        return fs.PyFileSystem(DeltaStorageHandler(f"{root}/", delta_options(root)))
    storage = current_storage()
    given = {"region": storage.s3_region, "endpoint_override": storage.endpoint_of("s3")}
    buckets = fs.S3FileSystem(
        **without_empty(given),
        request_timeout=storage.timeout_seconds,
        connect_timeout=storage.timeout_seconds,
        retry_strategy=fs.AwsStandardS3RetryStrategy(max_attempts=storage.retries + 1),
    )
    return fs.SubTreeFileSystem(root.partition("://")[2], buckets)


def arrow_location(location: str) -> tuple[Any, str]:
    """Return Arrow's file system for a location in an object store, and the path within it."""
    root, below = split_store_uri(location)
    return arrow_store(root), below


_GCS: Final = "com.google.cloud.hadoop.fs.gcs"
_ACCOUNT_KEY: Final = "AZURE_STORAGE_ACCOUNT_KEY"


def spark_settings(location: str, *, is_prepared: bool) -> dict[str, str]:
    """Return Spark's Hadoop settings for a location's object store; none for a local folder.

    If spark-submit has prepared the session, its platform's file systems and roles are left alone,
    unless `[storage]` is set or the environment names an endpoint.
    """
    kind, storage = store_kind(location), current_storage()
    if not kind or (is_prepared and storage == Storage() and not storage.endpoint_of(kind)):
        return {}
    given = {"s3": _s3a_settings, "azure": _abfs_settings, "gs": _gcs_settings}[kind](storage)
    return {f"spark.hadoop.fs.{name}": value for name, value in without_empty(given).items()}


def _s3a_settings(storage: Storage) -> dict[str, str]:
    endpoint = storage.endpoint_of("s3")
    return {
        "s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem",
        "s3a.endpoint": endpoint,
        "s3a.endpoint.region": storage.s3_region,
        "s3a.path.style.access": "true" if endpoint else "",
        "s3a.connection.timeout": f"{storage.timeout_seconds}s",
        "s3a.retry.limit": str(storage.retries),
    }


def _abfs_settings(storage: Storage) -> dict[str, str]:
    endpoint = urlsplit(storage.endpoint_of("azure"))
    return {
        "azure.account.key": f"${{env.{_ACCOUNT_KEY}}}" if _ACCOUNT_KEY in os.environ else "",
        # ABFS accepts only an emulator's kind of endpoint: host:port, with the account below it.
        "azure.abfs.endpoint": endpoint.netloc if endpoint.port else "",
        "azure.http.read.timeout": str(storage.timeout_seconds * 1000),
        "azure.io.retry.max.retries": str(storage.retries),
    }


def _gcs_settings(storage: Storage) -> dict[str, str]:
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
