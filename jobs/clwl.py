"""Run any command as a spark-submit job: `spark-submit jobs/clwl.py COMMAND ...`.

The job uses spark-submit's session, master and memory. Options, output and exit codes are the same
as for `clwl COMMAND`.
"""

import sys

from clwl_spark.cli import main

if __name__ == "__main__":
    sys.exit(main())
