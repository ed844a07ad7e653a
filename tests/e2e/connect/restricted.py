"""Route and check a DataFrame in a session with the limits of serverless compute and pipelines.

Usage: restricted.py EXPORTS FILE. FILE gets the kinds of calls, as for `recorder.py`.
"""

import sys

from api.test_transformation import destinations, puts
from e2e.connect.recorder import record
from pyspark.errors import AnalysisException
from pyspark.pipelines.block_session_mutations import block_session_mutations
from pyspark.sql import SparkSession
from pyspark.sql.connect.conf import RuntimeConf

import clwl_spark as cw
from clwl_spark.spark.conf import SERVERLESS_SETTINGS


def main(exports: str, file: str) -> None:
    spark, get = SparkSession.builder.getOrCreate(), RuntimeConf.get
    record(spark, file)

    def get_if_allowed(conf, name, *arguments, **options):
        is_ours = sys._getframe(1).f_globals["__name__"].startswith("clwl_spark")
        if is_ours and name not in SERVERLESS_SETTINGS:
            raise AnalysisException(f"[CONFIG_NOT_AVAILABLE] {name} is not available.")
        return get(conf, name, *arguments, **options)

    RuntimeConf.get = get_if_allowed
    with block_session_mutations():
        topology = cw.topology(exports, spark=spark)
        outcomes = cw.route(messages := puts(spark, 3), topology, hops=0)
        assert destinations(outcomes) == ["ONE", "TWO", "ONE"]
        topology.validate().raise_if_failed()
        assert topology.candidates(outcomes).count() == 3
        result = cw.check(
            outcomes.where("put_seq < 3"), topology, messages=messages, fail_on="never"
        )
        assert {*result.findings["gate"]} == {"outcomes.lost", "batch.followed"}, str(result)


if __name__ == "__main__":
    main(*sys.argv[1:])
