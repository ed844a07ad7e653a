"""Report the tables that a command reads and writes to an OpenLineage server.

The client finds the server from `OPENLINEAGE_URL`, `OPENLINEAGE_CONFIG`, its other variables, or a
file `openlineage.yml`.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

import structlog

from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.store.local_reads import newest_version
from clwl_spark.lakehouse.store.spark_tables import BUILT_IN_CATALOG
from clwl_spark.lakehouse.store.table_access import AccessedPaths, recording_access
from clwl_spark.spark.conf import setting
from clwl_spark.spark.filesystem.locations import is_uri
from clwl_spark.tables import DELTA_TABLES
from clwl_spark.version import __version__

if TYPE_CHECKING:
    from openlineage.client.event_v2 import RunState

_NAMESPACE: Final = "clwl"
_PRODUCER: Final = "urn:clwl-spark:"
_SCHEMES: Final = {"s3a": "s3", "s3n": "s3", "abfs": "abfss", "wasb": "wasbs"}
"""OpenLineage has one scheme for each kind of store."""
_BUCKETS: Final = ("s3", "gs", "wasbs", "abfss")


@contextmanager
def reporting_lineage(command: str, lake: Lake, reads: Iterable[str]) -> Iterator[None]:
    """Send OpenLineage events at the start and the end of a command, with the tables it used.

    `reads` are the tables that it is known to read; the last event adds any others. If the server
    cannot be reached, a warning is logged and the command continues.

    Raises:
        ImportError: the client is not installed.
    """
    emitter = _Emitter(command, lake, tuple(dict.fromkeys(reads)))
    emitter.start()
    with recording_access() as used:
        try:
            yield
        except BaseException as error:
            # A signal raises something that is not an Exception, such as KeyboardInterrupt.
            emitter.end("FAIL" if isinstance(error, Exception) else "ABORT", used)
            raise
    emitter.end("COMPLETE", used)


class _Emitter:
    """Sends the OpenLineage events of one run of a command."""

    def __init__(self, command: str, lake: Lake, reads: tuple[str, ...]) -> None:
        from openlineage.client import OpenLineageClient  # noqa: PLC0415  (5 s that few want)
        from openlineage.client.uuid import generate_new_uuid  # noqa: PLC0415

        self._client = OpenLineageClient()
        self._run_id = str(generate_new_uuid())
        self._job = command
        self._lake = lake
        self._reads = list(dict.fromkeys(map(lake.holder_of, reads)))
        self._before = _table_versions(lake)
        self._server = _catalog_server(lake) if lake.in_catalog else ""

    def start(self) -> None:
        """Send OpenLineage's START event, with the tables that the command is known to read."""
        self._emit("START", self._reads, ())

    def end(self, state: str, used: AccessedPaths) -> None:
        """Send the last OpenLineage event with the tables read and written; close the client."""
        lake = self._lake
        after = _table_versions(lake)
        # A table counts as written if it has a new version, and this command may have written it.
        changed = [table for table, version in after.items() if version != self._before.get(table)]
        written = [table for table in changed if lake.backend.may_have_written(table, used)]
        # Reads are recorded only where this process opens a table's files itself (`shows_files`).
        read = [
            table for table in after if lake.backend.shows_files and lake.path(table) in used.read
        ]
        self._emit(state, dict.fromkeys([*self._reads, *read]), written)
        self._client.close()

    def _emit(self, state: str, read: Iterable[str], written: Iterable[str]) -> None:
        """Send one OpenLineage event with its input and output tables; only log a failure."""
        from openlineage.client import event_v2  # noqa: PLC0415

        kind: RunState = event_v2.RunState[state]
        event = event_v2.RunEvent(
            eventType=kind,
            eventTime=datetime.now(UTC).isoformat(),
            run=event_v2.Run(runId=self._run_id),
            job=event_v2.Job(namespace=_NAMESPACE, name=self._job),
            producer=_PRODUCER + __version__,
            inputs=[
                event_v2.InputDataset(*self._dataset(table))
                for table in read
                # Where only Spark can read the logs, it is unknown whether a table existed before.
                if not self._lake.backend.shows_files or self._before.get(table) is not None
            ],
            outputs=[event_v2.OutputDataset(*self._dataset(table)) for table in written],
        )
        try:
            self._client.emit(event)
        except Exception as error:  # noqa: BLE001  (whatever a transport raises)
            logger: Any = structlog.get_logger()
            why = (
                f"the OpenLineage event could not be sent: {error}. The command continues; check "
                "the OpenLineage server and its address"
            )
            logger.warning("lineage", untold=state, why=why)

    def _dataset(self, table: str) -> tuple[str, str]:
        """Return a table's OpenLineage namespace and name."""
        return _dataset_name(self._lake, table, self._server)


def _table_versions(lake: Lake) -> Mapping[str, int | None]:
    """Return the latest Delta version of each lake table.

    It is None if the table is missing, or if only Spark can read its log, as in a catalog.
    """
    if not lake.backend.shows_files:
        return {table.name: None for table in DELTA_TABLES}
    return {table.name: newest_version(lake.path(table.name)) for table in DELTA_TABLES}


def _catalog_server(lake: Lake) -> str:
    """Return host and port of the lake's catalog, or '' if the session's settings lack them."""
    catalog = lake.root.partition(".")[0]
    names = [f"spark.sql.catalog.{catalog}.uri", "spark.databricks.workspaceUrl"]
    if catalog == BUILT_IN_CATALOG:
        names = ["spark.hadoop.hive.metastore.uris", "hive.metastore.uris"]
    configured = filter(None, (setting(lake.spark, name, "") for name in names))
    # The setting can list several URIs, and each can have a user name. Only the first one's host
    # and port are kept.
    uri, _, _ = next(configured, "").partition(",")
    authority = urlsplit(uri if "//" in uri else f"//{uri}").netloc
    _user, _, server = authority.rpartition("@")
    return server


def _dataset_name(lake: Lake, table: str, server: str = "") -> tuple[str, str]:
    """Return a table's namespace and name as OpenLineage's "Naming Conventions" specify them.

    `server` is the host and port of the lake's catalog, if it has one and they are known.
    """
    if lake.in_catalog:
        # Spark's built-in catalog is reported as Hive, whose names have no catalog part.
        catalog, _, schema = lake.root.partition(".")
        is_hive = catalog == BUILT_IN_CATALOG
        kind, within = ("hive", schema) if is_hive else ("unitycatalog", lake.root)
        return f"{kind}://{server}" if server else kind, f"{within}.{lake.name_of(table)}"
    return _name_of_location(lake.path(table))


def _name_of_location(location: str) -> tuple[str, str]:
    """Return OpenLineage's namespace and name for a table at a path or URI.

    For example, s3a://bucket/lake/hops gives ("s3://bucket", "lake/hops").
    """
    if not is_uri(location):
        return "file", location
    parts = urlsplit(location)
    scheme = _SCHEMES.get(parts.scheme, parts.scheme)
    namespace = f"{scheme}://{parts.netloc}" if parts.netloc else scheme
    name = parts.path.strip("/") if scheme in _BUCKETS else parts.path
    return namespace, name
