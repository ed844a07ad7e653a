"""A general result: the text and the DataFrames are derived from the command's JSON document."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from rich.console import RenderableType

from clwl_spark.api.conversions import as_json, rows_to_pandas
from clwl_spark.api.keywords import Keywords, current_keywords, with_keywords
from clwl_spark.api.lazy import LazyModule
from clwl_spark.errors import ClwlError, GateError, UsageError, did_you_mean
from clwl_spark.rows import HasJson

if TYPE_CHECKING:
    import pandas as pd

    from clwl_spark.cli.screen import notebook, terminal
    from clwl_spark.lakehouse.counts import covered_period
    from clwl_spark.lakehouse.summary import skipped_snapshots as skipped
else:
    # The diagnosis of a log needs neither pandas nor PySpark, and a job that only tests a result
    # needs no screen.
    pd = LazyModule("pandas")
    notebook = LazyModule("clwl_spark.cli.screen.notebook")
    terminal = LazyModule("clwl_spark.cli.screen.terminal")
    skipped = LazyModule("clwl_spark.lakehouse.summary.skipped_snapshots")
    covered_period = LazyModule("clwl_spark.lakehouse.counts.covered_period")


class LakeAnswer:
    """Base class of the API's results.

    Attributes:
        skipped_snapshots: Quarantined snapshots that are newer than the one used.
    """

    skipped_snapshots: Sequence["skipped.SkippedSnapshot"] = ()
    _period: "covered_period.CoveredPeriod | None" = None
    _keywords: Keywords = MappingProxyType({})

    def __post_init__(self) -> None:
        vars(self)["_keywords"] = current_keywords()  # The results are frozen.

    def _repr_html_(self) -> str:
        return notebook.preformatted(repr(self))

    def _plain_text(self, *parts: RenderableType) -> str:
        """Render a result's text, with its period after the verdict."""
        period = [self._period.text] if self._period else []
        text = notebook.render_plain_text(*parts[:1], *period, *parts[1:])
        return with_keywords(text, self._keywords)

    def _json(self, document: object) -> Any:  # noqa: ANN401  (an object or a list)
        """Convert a result to plain JSON values, and add the quarantined snapshots it skipped."""
        plain = as_json(document)
        if self._period:
            plain["period"] = self._period.to_json()
        if not self.skipped_snapshots:
            return plain
        extra = skipped.skipped_json(self.skipped_snapshots)
        return [x | extra for x in plain] if isinstance(plain, list) else plain | extra


_Value = TypeVar("_Value", bound=HasJson)


@dataclass(frozen=True, repr=False)
class Result(LakeAnswer, Generic[_Value]):
    """The result of a command. Print it, or display it in a notebook, to read it.

    The keys of the command's JSON document are attributes, as in `lake.ingest(...).rejects`. So are
    the attributes of `value`.

    Attributes:
        value: The typed result that everything else is built from.
    """

    value: _Value
    _text: Sequence[RenderableType] | None = None

    def to_json(self) -> Any:  # noqa: ANN401  (an object or a list)
        """Return the command's `--json` document, without the `engine` that the command adds."""
        return self._json(self.value.to_json())

    @property
    def frames(self) -> "dict[str, pd.DataFrame]":
        """The document's lists as pandas DataFrames, by key. A top-level list is named `rows`."""
        return {
            x: _json_list_as_frame(y)
            for x, y in terminal.flatten_document(self.to_json())
            if isinstance(y, list)
        }

    def frame(self, name: str | None = None) -> "pd.DataFrame":
        """Return one of `frames`. The name can be omitted if there is only one."""
        frames = self.frames
        if name is None and len(frames) == 1:
            (name,) = frames
        if name not in frames:
            problem = "specify a table" if name is None else f"unknown table {name!r}"
            raise UsageError(f"{problem}. This result has: {', '.join(frames) or 'no tables'}")
        return frames[name]

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401
        if name.startswith("_") or name == "value":  # `copy` and `pickle` ask an empty instance.
            raise AttributeError(name)
        document = self.value.to_json()
        keys = self._keys(document)
        if name in keys:
            return self._json(document)[name]
        if hasattr(self.value, name):
            return getattr(self.value, name)
        raise AttributeError(
            f"this result has no {name!r}: {did_you_mean(name, [*keys, 'frames'])}"
        )

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *self._keys(self.value.to_json())})

    def __repr__(self) -> str:
        return self._plain_text(*self._parts())

    def _parts(self) -> Sequence[RenderableType]:
        if self._text is not None:
            return self._text
        return list(terminal.document_parts(self.to_json()))

    def _keys(self, document: object) -> list[str]:
        return (
            [*document, *(["period"] if self._period else [])] if isinstance(document, dict) else []
        )


@dataclass(frozen=True, repr=False, kw_only=True)
class CheckResult(Result[_Value]):
    """The result of a check. It is true if the check passed.

    Attributes:
        failed: The check failed or could not be evaluated, so the command would not exit with 0.
    """

    failed: bool
    _error: type[ClwlError] = GateError

    def __bool__(self) -> bool:
        return not self.failed

    def raise_if_failed(self) -> Self:
        """Raise an error with the findings if the check failed; otherwise return this result.

        Raises:
            GateError: The check failed.
            InputError: A gate or assertion is invalid, so it could not be evaluated.
            SetupError: `doctor` found a problem.
        """
        if self.failed:
            raise self._error(repr(self))
        return self


def _json_list_as_frame(items: Sequence[Any]) -> "pd.DataFrame":
    rows = [x if isinstance(x, dict) else {"value": x} for x in items]
    names = dict.fromkeys(chain(*rows))
    return rows_to_pandas(({**names, **row} for row in rows), list(names))
