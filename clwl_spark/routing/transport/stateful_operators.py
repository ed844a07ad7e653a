"""Run one function with either of Spark's stateful operators.

The function is written for `applyInPandasWithState`. An adapter lets `transformWithStateInPandas`
call it too.
"""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Final, cast

import pandas as pd
from pyspark.sql import DataFrame, GroupedData, SparkSession
from pyspark.sql.streaming.state import GroupState
from pyspark.sql.types import StructType

from clwl_spark.errors import UsageError
from clwl_spark.routing.options import TRANSFORM
from clwl_spark.spark.conf import setting
from clwl_spark.tables.portable import IS_SPARK_3

if TYPE_CHECKING or not IS_SPARK_3:
    from pyspark.sql.streaming.stateful_processor import (
        StatefulProcessor,
        StatefulProcessorHandle,
        TimerValues,
        ValueState,
    )
else:  # `apply_with_state` rejects the operator that needs them.
    StatefulProcessor = StatefulProcessorHandle = TimerValues = ValueState = object

_STATE_NAME: Final = "memories"
"""Checkpoints store the state under this name."""
_STATE_STORE: Final = "spark.sql.streaming.stateStore.providerClass"
_ROCKSDB: Final = "org.apache.spark.sql.execution.streaming.state.RocksDBStateStoreProvider"

StateFunction = Callable[
    [tuple[Any, ...], Iterator[pd.DataFrame], GroupState], Iterator[pd.DataFrame]
]
"""Takes a group's key, rows and state, and yields its output."""


def apply_with_state(
    grouped: GroupedData,
    function: StateFunction,
    *,
    operator: str,
    output_schema: StructType,
    state_schema: str,
) -> DataFrame:
    """Run a function per group with `applyInPandasWithState` or `transformWithStateInPandas`."""
    if operator == TRANSFORM and IS_SPARK_3:
        raise UsageError(f"the operator {TRANSFORM} needs Spark 4: use the default operator")
    if operator == TRANSFORM:
        return grouped.transformWithStateInPandas(
            statefulProcessor=StateProcessor(function, state_schema),
            outputStructType=output_schema,
            outputMode="append",
            timeMode="none",
        )
    return grouped.applyInPandasWithState(
        function,
        outputStructType=output_schema,
        stateStructType=state_schema,
        outputMode="append",
        timeoutConf="NoTimeout",
    )


def state_settings(spark: SparkSession, operator: str) -> dict[str, str]:
    """Return the Spark settings that a stateful operator needs and the session lacks."""
    if operator != TRANSFORM or setting(spark, _STATE_STORE, "") == _ROCKSDB:
        return {}
    return {_STATE_STORE: _ROCKSDB}


class StateProcessor(StatefulProcessor):
    """Adapts a function for `applyInPandasWithState` to `transformWithStateInPandas`."""

    def __init__(self, function: StateFunction, state_schema: str) -> None:
        self._function = function
        self._state_schema = state_schema

    def init(self, handle: StatefulProcessorHandle) -> None:
        self._value = handle.getValueState(_STATE_NAME, self._state_schema)

    def handleInputRows(  # noqa: N802  (Spark's name)
        self,
        key: Any,  # noqa: ANN401
        rows: Any,  # noqa: ANN401  (frames, as they come in pandas)
        timerValues: TimerValues,  # noqa: ARG002, N803
    ) -> Iterator[pd.DataFrame]:
        state = cast(GroupState, _GroupState(self._value))
        return self._function(key, rows, state)

    def close(self) -> None:
        """Do nothing, since the processor holds no resources."""


class _GroupState:
    """A `ValueState` with the interface of `GroupState`."""

    def __init__(self, value: ValueState) -> None:
        self._value = value

    @property
    def exists(self) -> bool:
        return self._value.exists()

    @property
    def get(self) -> tuple[Any, ...]:
        return self._value.get() or ()

    def update(self, value: tuple[Any, ...]) -> None:
        self._value.update(value)
