"""Run `clwl daily` as a spark-submit job."""

import sys

from clwl_spark.cli import job

main = job("daily")

if __name__ == "__main__":
    sys.exit(main())
