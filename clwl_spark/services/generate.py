"""Generate a synthetic topology and traffic of any size."""

import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

import structlog

from clwl_spark.errors import LakeStateError, UsageError
from clwl_spark.pipeline.snapshots.write import write_topology
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.settings import duration, moment
from clwl_spark.snapshots.table_source import TableSource
from clwl_spark.store.sessions import FEW_ROWS
from clwl_spark.tables import MESSAGES, SNAPSHOTS, TOPOLOGY
from clwl_spark.tables import columns as c
from clwl_spark.traffic.synthetic.generate import GENERATED, messages, topology
from clwl_spark.traffic.synthetic.spec import GenerateSpec


@dataclass(frozen=True, slots=True)
class GenerateResult:
    """What was generated, and how long it took."""

    lake: str
    snapshots: int
    qmgrs: int
    messages: int
    seconds: float

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl generate --json`."""
        return asdict(self)


def generate_spec(options: Mapping[str, Any]) -> GenerateSpec:
    """Build the specification from options of `clwl generate`; times may be given as text.

    Raises:
        UsageError: a duration or timestamp is invalid.
        SettingsError: the sizes or shares are inconsistent.
    """
    values = dict(options)
    for name, parse in (("snapshot_interval", duration), ("start", moment)):
        if isinstance(values.get(name), str):
            try:
                values[name] = parse(values[name])
            except UsageError as error:
                raise UsageError(f"--{name.replace('_', '-')} {error}") from error
    return GenerateSpec(**values)


def footprint(spec: GenerateSpec) -> TableAccess:
    """Return the footprint of `generate`."""
    statuses, queues = spec.qmgrs**2 * spec.channels, spec.queues * spec.instances
    return TableAccess(is_much=spec.messages + spec.snapshots * (statuses + queues) > FEW_ROWS)


def generate(context: Context, spec: GenerateSpec) -> GenerateResult:
    """Write a synthetic cluster and its messages.

    Raises:
        LakeStateError: the lake has messages, or snapshots that were not generated.
    """
    started, lake, progress = time.monotonic(), context.lake, context.progress
    _check_unused(lake)
    lake.create((SNAPSHOTS, *TOPOLOGY, MESSAGES))
    progress("topology", 0, 1)
    write_topology(lake, topology(lake.spark, spec))
    progress("topology", 1, 1)
    progress("messages", 0, spec.messages)
    lake.append(MESSAGES.name, messages(lake.spark, spec))
    progress("messages", spec.messages, spec.messages)
    seconds = round(time.monotonic() - started, 3)
    result = GenerateResult(lake.root, spec.snapshots, spec.qmgrs, spec.messages, seconds)
    structlog.get_logger().info("generated", **result.to_json())
    return result


def _check_unused(lake: TableSource) -> None:
    # Generated messages are numbered from 1, so their keys would clash with existing ones. A real
    # snapshot could be replaced by one of the same name, or be followed by a synthetic cluster.
    if not lake.read_or_empty(MESSAGES.name).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} already has messages, and generated data needs an empty lake. "
            "Specify a new folder with --lake"
        )
    heads = lake.read_or_empty(SNAPSHOTS.name)
    if not heads.where(~heads[c.SOURCE].eqNullSafe(GENERATED)).isEmpty():
        raise LakeStateError(
            f"lake {lake.root} already has snapshots, and generated data needs an empty lake. "
            "Specify a new folder with --lake"
        )
