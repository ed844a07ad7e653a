"""Parse --keep-columns, and keep one type for each kept column of a lake, which can widen.

`lakehouse.views.kept_columns` describes how the values are stored. Types are named as in Spark.
Types of one "kind", such as int and bigint, differ only in width.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final, NamedTuple

import structlog
from pyspark.sql import functions as F

from clwl_spark.errors import LakeStateError, UsageError, did_you_mean
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.lakehouse.views.definitions import all_views
from clwl_spark.lakehouse.views.kept_columns import PUTS, KeptTypes, read_kept_types
from clwl_spark.lakehouse.views.stored import update_stored_views
from clwl_spark.tables import MESSAGES, REPEATED_PUTS
from clwl_spark.tables.loading import KEPT_COLUMNS
from clwl_spark.tables.routing import KEPT_VALUES

STRING: Final = "string"
NO_VALUES: Final = ""
"""The type of a field that is empty in all rows of its input. It fits every other."""
BIGINT: Final = "bigint"
LONG_BIGINT: Final = "bigint with long numbers"
"""The type of an input that has integers which a double would round. It is stored as bigint."""
DOUBLE: Final = "double"
DOUBLE_DIGITS: Final = 15
"""A double holds any number of so many digits."""
LONG_NUMBER: Final = r"^-?\d{16,}$"
INTEGERS: Final = ("tinyint", "smallint", "int", BIGINT, LONG_BIGINT)
FLOATS: Final = ("float", DOUBLE)
DECIMAL: Final = re.compile(r"decimal\((\d+),(\d+)\)")
_OTHER_TYPES: Final = (STRING, "boolean", "date", "timestamp", "binary")
_MAX_DIGITS: Final = 38
_INTEGER_DIGITS: Final = dict(zip(INTEGERS, (3, 5, 10, 19, 19), strict=True))
_NAME: Final = re.compile(r"[A-Za-z][A-Za-z0-9_]{0,127}")
"""The names that need no escaping in Spark, DuckDB, a catalog or a path into JSON."""


@dataclass(frozen=True, slots=True)
class KeptColumn:
    """A field of the input that the user wants to keep.

    Attributes:
        name: its name in the view `puts`.
        stored_type: its type in the lake; '' = the lake does not have it yet.
    """

    name: str
    field: str
    stored_type: str = ""

    @property
    def key(self) -> str:
        """Its key in `kept_values`. SQL ignores case, so the keys do too."""
        return self.name.lower()

    def find_field(self, fields: Sequence[str]) -> str | None:
        """Return the input's field for this column; None if it has none, or several.

        An export can spell `order_id` as `Order ID` or `orderId`.
        """
        if self.field in fields:
            return self.field
        similar = [field for field in fields if _letters(field) == _letters(self.field)]
        return similar[0] if len(similar) == 1 else None


def kept_type(type_: str) -> str:
    """Return the type under which the values of one of Spark's types are kept."""
    if type_ == "timestamp_ntz":
        return "timestamp"  # It is taken as UTC, like the put_time of a DataFrame.
    if type_ in (*INTEGERS, *FLOATS, *_OTHER_TYPES) or DECIMAL.fullmatch(type_):
        return type_
    return STRING


def _letters(field: str) -> str:
    """Return a field's name without the case and the separators in which spellings differ."""
    return re.sub(r"[\s_-]", "", field.lower())


def parse_keep_columns(options: Iterable[str]) -> tuple[KeptColumn, ...]:
    """Parse the values of --keep-columns: lists of `FIELD` or `NAME=FIELD`, with commas."""
    pairs = []
    for entry in ",".join(options).split(","):
        name, has_field, field = map(str.strip, entry.partition("="))
        if name or field:
            pairs.append((name, field if has_field else name))
    return kept_columns(pairs)


def kept_columns(pairs: Iterable[tuple[str, str]]) -> tuple[KeptColumn, ...]:
    """Check each (name, field) that the user wants to keep, or raise `UsageError`."""
    columns: dict[str, KeptColumn] = {}
    for name, field in pairs:
        column = KeptColumn(name, field)
        if not field:
            raise UsageError(f"invalid --keep-columns {name}=: expected FIELD or NAME=FIELD")
        if not _NAME.fullmatch(name):
            problem = "a name must start with a letter, and have only letters, digits and _"
            plain = re.sub(r"[^a-z0-9]+", "_", column.key).strip("_")
            raise _invalid_name(column, problem, plain if _NAME.fullmatch(plain) else "NAME")
        # The view `puts` shows the kept columns next to clwl's own.
        if column.key in (*MESSAGES.names, *all_views()[PUTS].columns):
            raise _invalid_name(column, "clwl has a column of that name", f"own_{column.key}")
        first_of_name = columns.setdefault(column.key, column)
        if first_of_name.field.lower() != field.lower():
            raise _invalid_name(column, "another kept column has that name", "NAME")
    return tuple(columns.values())


def _invalid_name(column: KeptColumn, problem: str, example: str) -> UsageError:
    return UsageError(
        f"cannot keep a column as {column.name!r}: {problem}. Give it another name with "
        f"--keep-columns {f'{example}={column.field}'!r}"
    )


def with_stored_types(lake: Lake, columns: Sequence[KeptColumn]) -> tuple[KeptColumn, ...]:
    """Fill in the lake's name and type for each column that the lake already keeps."""
    stored = read_kept_types(lake)
    names = {name.lower(): name for name in stored}
    typed = []
    for column in columns:
        name = names.get(column.key)
        typed.append(replace(column, name=name, stored_type=stored[name]) if name else column)
    return tuple(typed)


def require_fields(
    columns: Sequence[KeptColumn], input_types: KeptTypes, fields: Sequence[str]
) -> None:
    """Raise `UsageError` for a column that neither the new puts nor the lake has.

    `input_types` has the kept columns that the new puts have. `fields` are their unused fields,
    from which the error suggests a similar name.
    """
    for column in columns:
        if column.name not in input_types and not column.stored_type:
            raise UsageError(
                f"cannot keep {column.field!r}, because the puts have no such field; nothing was "
                f"loaded. Check --keep-columns; {did_you_mean(column.field, fields)}"
            )


def why_not_kept(columns: Sequence[KeptColumn]) -> str:
    """Return a warning that names the requested columns which the lake does not have.

    It is for a load that has no new table of puts. The result is '' if the lake has them all.
    """
    names = ", ".join(column.name for column in columns if not column.stored_type)
    if not names:
        return ""
    return (
        f"{names}: not kept, because there is no new table of puts. To add columns to puts that "
        "are already loaded, unload them first"
    )


def changed_types(
    lake: Lake,
    columns: Sequence[KeptColumn],
    inputs: Sequence[tuple[str, KeptTypes]],
) -> dict[str, str]:
    """Return the columns that a load adds to the lake or widens, with their types.

    Args:
        inputs: the name of each input, and the types of the kept columns that it has.
    """
    changes = {}
    for column in columns:
        type_by_input = {
            source: types[column.name] for source, types in inputs if column.name in types
        }
        if not type_by_input:
            continue
        # A new column without any value is stored as text.
        type_ = _widened(lake, column, type_by_input) or STRING
        if type_ == LONG_BIGINT:
            type_ = BIGINT
        if type_ != column.stored_type:
            changes[column.name] = type_
    return changes


def _widened(lake: Lake, column: KeptColumn, type_by_input: Mapping[str, str]) -> str:
    """Return a type that holds both a column's stored values and those of the new inputs.

    A warning is logged if that is another kind of type, such as string instead of bigint.
    """
    new_type = reduce(common_type, type_by_input.values())
    stored = column.stored_type
    if stored and new_type and _kind(stored) != _kind(new_type):
        if not _has_stored_value(lake, column):
            stored = NO_VALUES  # All its values were unloaded, so its type no longer matters.
        # The lake records LONG_BIGINT as bigint, so its values must show whether they fit a double.
        elif stored == BIGINT and _has_stored_value(lake, column, LONG_NUMBER):
            stored = LONG_BIGINT

    type_ = common_type(stored, new_type)
    _warn_if_kind_changes(column, type_, stored, type_by_input)
    return type_


def _warn_if_kind_changes(
    column: KeptColumn, type_: str, stored_type: str, type_by_input: Mapping[str, str]
) -> None:
    """Log a warning if a kept column gets another kind of type, such as string for bigint.

    The user's queries may then behave differently.
    """
    # A column that is new to the lake is compared with the inputs, which can disagree.
    earlier_types = [stored_type] if stored_type else list(type_by_input.values())
    if not any(earlier and _kind(earlier) != _kind(type_) for earlier in earlier_types):
        return
    type_by_source = {"the lake": stored_type, **type_by_input}
    # One source for each type is enough.
    source_by_type = {earlier: source for source, earlier in type_by_source.items() if earlier}
    reasons = ", and ".join(f"{source} has {earlier}" for earlier, source in source_by_type.items())
    why = (
        f"the kept column {column.name} now has the type {type_}, because {reasons}. "
        "No value is lost, but check the queries and gates that use the column"
    )
    structlog.get_logger().warning("kept column widened", column=column.name, why=why)


def _kind(type_: str) -> str:
    if type_ in INTEGERS:
        return BIGINT
    return DOUBLE if type_ in FLOATS else type_.partition("(")[0]


def common_type(first: str, second: str) -> str:
    """Return a type that holds all values of two types; string if no other type does."""
    if first == second or NO_VALUES in (first, second):
        return first or second
    for widths in (INTEGERS, FLOATS):
        if first in widths and second in widths:
            return max(first, second, key=widths.index)
    if first in FLOATS or second in FLOATS:
        return DOUBLE if _fits_double(first) and _fits_double(second) else STRING
    return _common_decimal(first, second)


def _common_decimal(first: str, second: str) -> str:
    """Return a decimal type that holds two integer or decimal types; string if none does."""
    first_digits = _digits(first)
    second_digits = _digits(second)
    if first_digits is None or second_digits is None:
        return STRING
    whole = max(first_digits.whole, second_digits.whole)
    scale = max(first_digits.scale, second_digits.scale)
    return f"decimal({whole + scale},{scale})" if whole + scale <= _MAX_DIGITS else STRING


class _Digits(NamedTuple):
    """The digits of an exact number, before and after its point."""

    whole: int
    scale: int


def _digits(type_: str) -> _Digits | None:
    """Return the digits of an integer or decimal type; None for any other type."""
    if type_ in INTEGERS:
        return _Digits(_INTEGER_DIGITS[type_], 0)
    decimal = DECIMAL.fullmatch(type_)
    if decimal is None:
        return None
    precision, scale = map(int, decimal.groups())
    return _Digits(precision - scale, scale)


def _fits_double(type_: str) -> bool:
    """Return whether a double holds a type's values without rounding.

    BIGINT counts as fitting, because a column with longer numbers has the type LONG_BIGINT.
    """
    if type_ in (*FLOATS, BIGINT):
        return True
    digits = _digits(type_)
    return digits is not None and sum(digits) <= DOUBLE_DIGITS


def _has_stored_value(lake: Lake, column: KeptColumn, pattern: str = "") -> bool:
    """Return whether the lake has a value in a kept column."""
    value = F.get_json_object(KEPT_VALUES, f"$.{column.key}")
    has_value = value.rlike(pattern) if pattern else value.isNotNull()
    tables = (lake.read_or_empty(table.name) for table in (MESSAGES, REPEATED_PUTS))
    return any(not rows.where(has_value).isEmpty() for rows in tables)


def store_types(lake: Lake, columns: Sequence[KeptColumn], changes: KeptTypes) -> None:
    """Record new and widened columns. Call this before their values are written."""
    # There is nothing to do if the load stores no kept column. If it stores only known ones, the
    # tables must still be prepared, because the load writes `kept_values`.
    if not (changes or any(column.stored_type for column in columns)):
        return
    # The view reads `kept_values` as soon as a column is recorded.
    try:
        lake.create([MESSAGES.requesting(KEPT_VALUES)])
    except LakeStateError as error:
        # In a catalog, the user may have to alter the table, so the error gives the statement.
        if not lake.in_catalog:
            raise
        name = lake.sql_name(MESSAGES.name)
        statement = f"ALTER TABLE {name} ADD COLUMNS ({KEPT_VALUES} STRING)"
        raise LakeStateError(f"{error}. To keep your columns, also run: {statement}") from error
    if changes:
        lake.merge(KEPT_COLUMNS.name, lake.arrow_rows(KEPT_COLUMNS.name, changes.items()))
        update_stored_views(lake)
