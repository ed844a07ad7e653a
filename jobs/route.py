"""Run `clwl route` as a spark-submit job: `spark-submit jobs/route.py --hops 8 --lake LAKE`.

Without `--hops`, only each message's first hop is routed. `jobs/daily.py` runs the whole daily job.
"""

import sys

from clwl_spark.cli import job

main = job("route")

if __name__ == "__main__":
    sys.exit(main())
