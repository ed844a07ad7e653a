"""Make expectations about types and timestamps independent of where they are evaluated.

Great Expectations sees pandas' types for a table in memory, and Spark's otherwise.
"""

from collections.abc import Mapping
from datetime import UTC, date, datetime, time
from typing import Any, Final

from dateutil.parser import parse
from pyspark.sql import types as spark_types
from pyspark.sql.types import DataType

TYPE_ARGUMENTS: Final = {
    "expect_column_values_to_be_of_type": "type_",
    "expect_column_values_to_be_in_type_list": "type_list",
}
_OTHER_NAMES: Final = {
    "string": "str string_ str_ unicode object object_ o text varchar",
    "integer": "int int32 int32dtype",
    "long": "int int64 int64dtype bigint",
    "double": "float float64",
    "boolean": "bool bool_",
    "timestamp": "datetime datetime64 datetimetzdtype",
    "date": "object",
    "binary": "bytes object",
    "array": "list object",
    "map": "dict object",
}
"""By Spark's name of a type, its names in pandas, Python and SQL."""
_KNOWN: Final = {
    *_OTHER_NAMES,
    *" ".join(_OTHER_NAMES.values()).split(),
    *(x.lower() for x in spark_types.__all__),
    *("int8", "int16", "float32", "smallint", "tinyint", "decimal"),
}
_TIME_ARGUMENTS: Final = ("min_value", "max_value", "value_set")


def has_type(stored: DataType, wanted: str | list[str] | None) -> bool:
    """Return whether a column's type has one of the wanted names.

    Raises:
        ValueError: none of them is the name of a type.
    """
    if wanted is None:
        return True
    names = {x.lower() for x in ([wanted] if isinstance(wanted, str) else wanted)}
    own = {stored.typeName(), *_OTHER_NAMES.get(stored.typeName(), "").split()}
    own.update(x.__name__.lower() for x in type(stored).__mro__ if issubclass(x, DataType))
    bases = {"atomictype", "numerictype", "integraltype", "fractionaltype"}
    if names.isdisjoint({*own, *bases, *_KNOWN}):
        raise ValueError(f"unknown type {wanted!r}. Use a Spark type, such as IntegerType")
    return not names.isdisjoint(own)


def with_times(arguments: Mapping[str, Any], *, as_local: bool) -> dict[str, Any]:
    """Convert the bounds and values of an expectation on a timestamp. The default zone is UTC.

    Args:
        arguments: the expectation's.
        as_local: give local times without a zone, which is how Spark returns aggregates.

    Raises:
        ValueError: a value is not a valid timestamp.
    """

    def converted(value: object) -> object:
        if isinstance(value, list | tuple | set):
            return [converted(x) for x in value]
        value = parse(value) if isinstance(value, str) else value
        if not isinstance(value, date):
            return value
        given = value if isinstance(value, datetime) else datetime.combine(value, time())
        aware = given.astimezone(UTC) if given.tzinfo else given.replace(tzinfo=UTC)
        return aware.astimezone().replace(tzinfo=None) if as_local else aware

    return {x: converted(y) if x in _TIME_ARGUMENTS else y for x, y in arguments.items()}
