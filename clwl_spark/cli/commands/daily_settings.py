"""Fill in the options of `clwl daily` from the table `[daily]` of the settings file."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import fields, replace
from datetime import date, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar, get_origin

from clwl_spark.cli.base.options import Flag, declared_flags
from clwl_spark.errors import SettingsError, UsageError, did_you_mean
from clwl_spark.spark.filesystem.locations import local_path

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

_Options = TypeVar("_Options", bound="DataclassInstance")
_PERIOD: Final = "{period}"
_PYTHON_NAMES: Final = {"fields": "map", "topology_fields": "topology_map"}
_INPUTS: Final = {
    ("topology", "topology_table"): (
        *("snapshot", "observer", "member", "retire"),
        *("as_of", "valid_from", "topology_map", "ignore_columns"),
    ),
    ("records", "table", "frame"): ("map", "keep_columns", "time_format", "feed", "replace"),
}
"""The forms of each input, and the options that say how to read it."""
_EXPECTED: Final = {bool: "true or false", int: "a whole number"}


def with_daily_settings(options: _Options, table: Mapping[str, Any]) -> _Options:
    """Return the options with the values of `table` for those that the user has not specified.

    Raises:
        SettingsError: a key is not an option, or a value has the wrong type.
    """
    given = {each.name for each in fields(options) if _is_given(getattr(options, each.name))}
    flags = declared_flags(type(options))
    values = {_option_for(key, flags): value for key, value in table.items()}
    values = {name: value for name, value in values.items() if name not in given}
    for forms, details in _INPUTS.items():
        if not given.isdisjoint(forms):
            values = {name: value for name, value in values.items() if name not in forms}
        elif values.keys().isdisjoint(forms):
            # A job can go without one of its inputs, as when it only states a new intent.
            values = {name: value for name, value in values.items() if name not in details}
    if "frame" in given:  # A DataFrame's times are timestamps.
        values.pop("time_format", None)

    period = getattr(options, "period", None)
    parsed = {name: _parse(name, flags[name], value, period) for name, value in values.items()}
    return replace(options, **parsed)


def _is_given(value: object) -> bool:
    if isinstance(value, tuple | list | dict):
        return bool(value)
    return value is not None and value is not False


def _option_for(key: str, flags: Mapping[str, Flag]) -> str:
    """Return the field for a key, which is an option's name or a keyword of `lake.daily`."""
    by_usage = {flag.usage.split()[0][2:].replace("-", "_"): name for name, flag in flags.items()}
    names = {**by_usage, **_PYTHON_NAMES, **{name: name for name in flags}}
    name = names.get(key.replace("-", "_"))
    if name is None:
        raise SettingsError(f"unknown setting 'daily.{key}': {did_you_mean(key, by_usage)}")
    if name == "period":
        raise SettingsError(
            "the setting daily.period would make every job check the same period. Remove it, and "
            "pass --period to each job"
        )
    return name


def _parse(name: str, flag: Flag, value: object, period: object) -> object:
    """Convert a TOML value to what the command line would make of the same option."""
    from pydantic import TypeAdapter, ValidationError

    if isinstance(value, Mapping):
        # Only a suite's parameters can be other than text.
        is_json = name == "suite_parameters"
        value = [
            f"{key}={json.dumps(x, default=str) if is_json else x}" for key, x in value.items()
        ]
    is_list = get_origin(flag.kind) is list
    items = value if is_list and isinstance(value, list) else [value]
    items = [_with_period(name, item, period) for item in items]
    try:
        if "" in items:
            raise SettingsError(f"the setting daily.{name} is blank. Remove it, or give it a value")
        read = TypeAdapter(flag.kind).validate_python(items if is_list else items[0])
    except ValidationError:
        expected = _EXPECTED.get(
            flag.kind, "a string, or a list of them" if is_list else "a string"
        )
        raise SettingsError(f"the setting daily.{name} is {value!r}: expected {expected}") from None
    for item in read if is_list else [read]:
        if isinstance(item, Path):
            local_path(item)  # This rejects a URI.
    return flag.parse(read) if flag.parse else read


def _with_period(name: str, item: object, period: object) -> object:
    """Return an item as the command line would have it, with the job's day in place of {period}."""
    if isinstance(item, date):
        return item.isoformat()
    if not (isinstance(item, str) and _PERIOD in item):
        return item
    is_day = isinstance(period, str | date) and not isinstance(period, datetime)
    if not is_day or "/" in str(period):
        raise UsageError(f"the setting daily.{name} has {_PERIOD}, so it needs one day as --period")
    return item.replace(_PERIOD, str(period))
