"""Load a team's Great Expectations suites, from objects or from the files that it saves."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from clwl_spark.errors import SettingsError

if TYPE_CHECKING:
    from clwl_spark.lakehouse.validate.library import ExpectationConfiguration, gx

META_KEY: Final = "clwl"
"""The key for clwl's settings in the `meta` of a suite or an expectation."""
GENERATED: Final = "generated"
"""Marks, in its `meta`, a suite that only describes clwl's gates and cannot be run."""
_COLUMN_ARGUMENTS: Final = ("column", "column_A", "column_B", "column_list", "column_set")


@dataclass(frozen=True, slots=True)
class GxSuite:
    """A suite whose expectations are not built yet, because their parameters come later.

    Attributes:
        where: its file, or else a description for errors.
        alias: the name of its file or data asset, which can identify its table.
        is_shared: it comes from a checkpoint, which can serve validations of any scope.
        is_in_store: it was found in a project's store.
    """

    name: str
    id: str | None
    configurations: Sequence[ExpectationConfiguration]
    parameters: Mapping[str, Any]
    meta: Mapping[str, Any]
    where: str
    alias: str = ""
    is_shared: bool = False
    is_in_store: bool = False

    @property
    def may_be_for_other_data(self) -> bool:
        """Whether the user neither passed this very suite, nor gave it settings for clwl."""
        metas = (self.meta, *(configuration.meta for configuration in self.configurations))
        return (self.is_shared or self.is_in_store) and not any(
            own_settings(meta) for meta in metas
        )


def is_gx_suite(content: object) -> bool:
    keys = content.keys() if isinstance(content, dict) else set()
    is_named = "name" in keys or "expectation_suite_name" in keys
    return is_named and "expectations" in keys and "suite" not in keys


def suite_from_object(suite: gx.ExpectationSuite, asset: str = "") -> GxSuite:
    configurations = suite.expectation_configurations
    for expectation, configuration in zip(suite.expectations, configurations, strict=True):
        # A configuration leaves out what a subclass has as its default.
        configuration.severity = expectation.severity
        configuration.description = expectation.description
    return GxSuite(
        name=suite.name,
        id=suite.id,
        configurations=configurations,
        parameters=suite.suite_parameters,
        meta=suite.meta,
        where=f"suite {suite.name!r}",
        alias=asset,
        is_shared=bool(asset),
    )


def suite_from_file(content: Mapping[str, Any], where: str, stem: str) -> GxSuite:
    """Load a saved suite of Great Expectations 0.x or 1.x. `stem` is the name of its file.

    `ExpectationSuite` would only log an expectation that it does not know, and leave it out.

    Raises:
        SettingsError: an entry is not a valid expectation.
    """
    from clwl_spark.lakehouse.validate import library  # noqa: PLC0415  (`clwl lint` rarely needs it)

    def as_configuration(entry: Mapping[str, Any]) -> ExpectationConfiguration:
        fields = {key: entry.get(key) for key in ("meta", "notes", "description", "id")}
        if entry.get("severity") in ("warning", "info"):
            fields["severity"] = entry["severity"]
        fields["type"] = entry.get("type") or entry["expectation_type"]
        fields["kwargs"] = entry["kwargs"]
        return library.ExpectationConfiguration(**fields)  # type: ignore[arg-type]

    saved_parameters = content.get("suite_parameters") or content.get("evaluation_parameters") or {}
    try:
        configurations = [as_configuration(entry) for entry in content["expectations"]]
        parameters = {**saved_parameters}
    except (AttributeError, KeyError, TypeError, library.GreatExpectationsError) as error:
        raise SettingsError(
            f"{where}: expected a list of expectations, each with a type and kwargs ({error})"
        ) from error
    return GxSuite(
        name=str(content.get("name") or content.get("expectation_suite_name")),
        id=content.get("id"),
        configurations=configurations,
        parameters=parameters,
        meta=content.get("meta") or {},
        where=where,
        alias=stem,
    )


def column_arguments(arguments: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return each argument that names a column, with that name. Parameters are left out."""
    found = []
    for argument in _COLUMN_ARGUMENTS:
        value = arguments.get(argument, ())
        names = value if isinstance(value, list | tuple | set) else [value]
        found += [(argument, str(name)) for name in names if not isinstance(name, Mapping)]
    return found


def own_settings(meta: object) -> Mapping[str, Any]:
    """Return what the `meta` of a suite or an expectation has for clwl."""
    found = meta.get(META_KEY) if isinstance(meta, Mapping) else None
    return found if isinstance(found, Mapping) else {}
