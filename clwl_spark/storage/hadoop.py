"""`[storage]` and the environment in the words of Hadoop's file systems, for a session of Spark.

No setting holds a secret: Hadoop puts a variable's value for `${env.NAME}` where it needs it.

Sources: the manuals of hadoop-aws (S3A), hadoop-azure (ABFS) and the Cloud Storage connector.
"""

import os
from typing import Final
from urllib.parse import urlsplit

from clwl_spark.storage.access import Storage, in_use
from clwl_spark.storage.places import store_kind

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
