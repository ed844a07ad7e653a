"""Reject a Spark or Delta Lake that this package cannot work with, before a query fails on it."""

import os
from pathlib import Path
from typing import Final

import pyspark
from pyspark.sql import SparkSession

from clwl_spark.errors import SetupError
from clwl_spark.spark.internals import delta_version, has_jvm
from clwl_spark.spark.libraries import install_command, release_of, spark_too_old, warn_if_untested
from clwl_spark.tables.portable import IS_SPARK_3

_DELTAS_OF_SPARK_3: Final = ((3, 2), (3, 3))
ADD_DELTA: Final = (
    "Enable Delta Lake 3.2 or 3.3 on your platform, or start Spark with "
    "--packages io.delta:delta-spark_2.12:3.3.2"
)


def require_spark(*, is_connect: bool) -> None:
    version = pyspark.__version__
    if problem := spark_too_old(version):
        raise SetupError(problem)
    if IS_SPARK_3 and is_connect:
        raise SetupError(
            f"clwl cannot use Spark Connect with pyspark {version}. Use Spark 4, or a classic "
            "session: unset SPARK_REMOTE, or on Databricks choose the dedicated access mode"
        )


def require_session(spark: SparkSession) -> None:
    require_spark(is_connect=not has_jvm(spark))
    warn_if_untested(pyspark.__version__)


def require_local_start() -> None:
    require_spark(is_connect=False)
    if IS_SPARK_3:
        raise SetupError(
            f"clwl does not start Spark itself with pyspark {pyspark.__version__}. Run the command "
            f"with `spark-submit {_submit_script()}`, or create a SparkSession before you call "
            f"clwl. Outside a managed platform, you can instead run: {install_command('pyspark')}"
        )


def _submit_script() -> Path:
    package = Path(__file__).parents[1]
    packaged = package / "jobs" / "clwl.py"
    return packaged if packaged.is_file() else package.parent / "jobs" / "clwl.py"


def require_delta(spark: SparkSession) -> None:
    # Databricks has its own Delta, whose version follows the runtime's.
    if not IS_SPARK_3 or "DATABRICKS_RUNTIME_VERSION" in os.environ:
        return
    version = delta_version(spark)
    if not version:
        raise SetupError(f"a lake needs Delta Lake, which this Spark session lacks. {ADD_DELTA}")
    if release_of(version) not in _DELTAS_OF_SPARK_3:
        raise SetupError(
            f"clwl does not support Delta Lake {version} on Spark {spark.version}. {ADD_DELTA}"
        )
