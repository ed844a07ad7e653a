"""Fill the view `coverage`, which earlier formats did not have."""

from clwl_spark.lakehouse.coverage.reading import read_coverage
from clwl_spark.lakehouse.migrations.upgrade import Upgrade
from clwl_spark.lakehouse.summary.stored import store_coverage


def store_periods(upgrade: Upgrade) -> None:
    # Until the next job, an empty view would look like a lake without holes.
    store_coverage(upgrade.lake, read_coverage(upgrade.context))
