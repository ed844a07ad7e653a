"""Open or create a lake."""

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from pyspark.sql import SparkSession

from clwl_spark.api.arguments import Paths, as_fields, as_names, as_paths, checked, settings_for
from clwl_spark.api.contexts import open_files_context, open_lake_context
from clwl_spark.api.document import Result
from clwl_spark.api.open_lake import OpenLake
from clwl_spark.snapshots.from_files import Files


@checked
def lake(  # noqa: PLR0913
    place: str | Path = "",
    *,
    catalog: str = "",
    create: bool = False,
    spark: SparkSession | None = None,
    engine: str | None = None,
    config: str | Path | None = None,
    settings: Mapping[str, object] | None = None,
) -> OpenLake:
    """Open a lake.

    >>> lake = cw.lake("build/demo-lake")
    >>> lake = cw.lake("new-lake", create=True, spark=spark, settings={"state_partitions": 2})

    Args:
        place: Folder or URI that contains the lake's Delta tables.
        catalog: The `catalog.schema` that contains the tables. Use this instead of `place`.
        create: Create the lake, or any tables that it lacks. Existing tables keep their rows.
        spark: Spark session to use. Defaults to the active session. Neither is ever stopped. If
            there is none, a local session is started, and stopped by `close` or at the end of the
            `with` block.
        engine: `"spark"` starts Apache Spark, which `.rdd`, `sparkContext` and `DeltaTable` need.
            Defaults to the `engine` setting, which prefers the embedded engine.
        config: TOML settings file, as for `clwl --config`.
        settings: Settings by name, as for `clwl --set`. They override `config`. Values of None are
            ignored.

    Returns:
        The open lake.

    Raises:
        UsageError: No lake is specified, or both `place` and `catalog` are.
        SettingsError: The settings file or a setting is invalid.
        MissingLakeError: The folder does not exist. With an existing session, the first method call
            raises this instead.
        SetupError: Java or the Delta JARs are missing.
    """
    effective = settings_for(place, catalog, engine, config, settings)
    result = OpenLake(*open_lake_context(effective, spark, may_be_new=create))
    if create:
        with ExitStack() as on_error:
            on_error.callback(result.close)
            result.init()
            on_error.pop_all()
    return result


@checked
def files(
    paths: Paths,
    *,
    observer: str | None = None,
    encoding: str | None = None,
    member: str | Sequence[str] = (),
    topology_fields: Mapping[str, str] | None = None,
    ignore_columns: str | Sequence[str] = (),
) -> OpenLake:
    """Open MQSC, dumps, DISPLAY output or tables as a read-only lake in memory, as `--files` does.

    The options are those of `OpenLake.ingest`. Rejected records are logged as warnings.

    >>> cw.files("data/samples/topology").trace("SHOP1", "PARCEL.IN")
    """
    members = as_names("member", member)
    fields = as_fields(topology_fields)
    ignore = as_names("ignore_columns", ignore_columns)
    given = Files(as_paths(paths), observer, encoding, members, fields, ignore)
    return OpenLake(*open_files_context(given))


@checked
def demo(
    place: str | Path = "clwl-demo",
    *,
    two_days: bool = False,
    tutorial: str | Path | None = None,
    spark: SparkSession | None = None,
) -> Result[Any]:
    """Create the demo lake in the folder `place`. See `OpenLake.demo`."""
    with OpenLake(*open_lake_context(settings_for(place, ""), spark, may_be_new=True)) as new:
        return new.demo(two_days=two_days, tutorial=tutorial)
