"""Read a lake's metrics for Prometheus and OpenTelemetry."""

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Final

from clwl_spark.errors import UsageError
from clwl_spark.render.metrics import Figures, otlp, prometheus_text, read_figures
from clwl_spark.render.output_files import write_whole
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.tables import GATE_RESULTS, MESSAGES, RUNS

FOOTPRINT: Final = TableAccess(
    (RUNS.name, GATE_RESULTS.name), scans_messages=True, needs=MESSAGES.name
)
_FORMATS: Final = ("prometheus", "otlp")


@dataclass(frozen=True, slots=True)
class MetricsOptions:
    """The options of `clwl metrics`."""

    format: str = "prometheus"
    out: Path | None = None

    def __post_init__(self) -> None:
        if self.format not in _FORMATS:
            raise UsageError(
                f"unknown metrics format {self.format!r}. Valid values: {', '.join(_FORMATS)}"
            )


@dataclass(frozen=True, slots=True)
class Metrics:
    """A lake's metrics, as values and as text in the requested format."""

    figures: Figures
    text: str

    def to_json(self) -> dict[str, Any]:
        """Return the document of `clwl metrics --json`."""
        figures = [asdict(x) for x in self.figures.figures]
        return {"at": self.figures.at.isoformat(), "figures": figures}


def metrics(context: Context, options: MetricsOptions = MetricsOptions()) -> Metrics:
    """Read the metrics, and write them to the file `out` if one is named."""
    figures = read_figures(context.lake, context.ladder())
    if options.format == "otlp":
        text = json.dumps(otlp(figures, context.lake.root), ensure_ascii=False) + "\n"
    else:
        text = prometheus_text(figures)
    if options.out is not None:
        write_whole(options.out, text, "--out")
    return Metrics(figures, text)
