"""A reader that cannot read the tables of waits and records fails, because they change answers."""

from unittest.mock import Mock

import pytest
from pyspark.errors import AnalysisException, PySparkException

from clwl_spark.lakehouse.backlogs.corrections.trust import read_trust
from clwl_spark.lakehouse.counts.dispositions import DispositionCounts
from clwl_spark.lakehouse.counts.held import has_held
from clwl_spark.spark.java_errors import Py4JJavaError

pytestmark = pytest.mark.core


class JavaError(Py4JJavaError):
    """An error of the JVM, which needs none for its text."""

    def __init__(self, text):
        self.text = text

    def __str__(self):
        return f"An error occurred while calling o1.count.\n: {self.text}\n\tat Some.method"


def has_records_of_messages(lake):
    return bool(read_trust(Mock(lake=lake), DispositionCounts()).text)


def failing_lake(error):
    return Mock(span=None, count=Mock(side_effect=error), read_or_empty=Mock(side_effect=error))


@pytest.mark.parametrize("has_rows", [has_held, has_records_of_messages])
@pytest.mark.parametrize(
    "error",
    [
        AnalysisException("[INSUFFICIENT_PERMISSIONS] User does not have SELECT on Table 'mq.t'."),
        JavaError('ApiException: getTable call failed with: 403 - "PERMISSION_DENIED"'),
        JavaError("java.lang.SecurityException: User does not have permission SELECT on table"),
        JavaError("SparkException: Job aborted due to stage failure: ExecutorLostFailure"),
        JavaError("java.io.FileNotFoundException: /lake/part-0.parquet (Permission denied)"),
        PySparkException("[FAILED_READ_FILE.NO_HINT] part-0.parquet: Permission denied"),
        AnalysisException("[DELTA_VERSIONS_NOT_CONTIGUOUS] Versions are not contiguous."),
    ],
)
def test_a_denied_or_failed_read_is_raised(has_rows, error):
    with pytest.raises(type(error)):
        has_rows(failing_lake(error))
