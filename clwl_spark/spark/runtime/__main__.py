"""`python -m clwl_spark.spark.runtime`: fill the cache with what Spark needs, ahead of use."""

import os
import sys

from clwl_spark.errors import ClwlError
from clwl_spark.spark.runtime import cache_folder
from clwl_spark.spark.runtime.classes import make_archive
from clwl_spark.spark.runtime.jars import delta_jars
from clwl_spark.spark.runtime.java import java_home


def main() -> int:
    cache = cache_folder(os.environ)
    try:
        java = java_home(cache, os.environ)
        jars = delta_jars(cache, java, os.environ)
    except ClwlError as error:
        sys.stderr.write(f"{error}\n")
        return error.exit_code
    archived = " and an archive of classes" if make_archive(cache, java) else ""
    line = f"Java {java.version} ({java.origin}), {len(jars)} Delta JARs{archived} in {cache}\n"
    sys.stdout.write(line)
    return 0


if __name__ == "__main__":
    sys.exit(main())
