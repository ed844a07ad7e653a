"""Every table can be created under the rules of Unity Catalog's open-source server."""

import re

from pyspark.errors import AnalysisException

from clwl_spark.lakehouse.store.spark_tables import create_table
from clwl_spark.tables import TABLES

PROPERTY = re.compile(r"'(delta\.[\w.]+)' = '((?:[^'\\]|\\.)*)'")


class OpenUnity:
    """A session that rejects what version 0.6.0 does. `tests/platforms` uses the real server."""

    def __init__(self):
        self.created = {}

    def sql(self, statement):
        properties = {key: text.replace("\\", "") for key, text in PROPERTY.findall(statement)}
        if properties.get("delta.enableDeletionVectors") == "false":
            raise AnalysisException("delta.enableDeletionVectors must be true")
        if any(len(text) > 255 for text in properties.values()):
            raise AnalysisException("Value too long for column PROPERTY_VALUE")
        self.created[statement.split()[5]] = properties


def test_every_table_is_created_and_only_one_check_is_left_out():
    catalog = OpenUnity()
    for table in TABLES.values():
        create_table(catalog, table.name, table)

    missing_checks = [
        (table.name, column.name)
        for table in TABLES.values()
        for column in table.columns
        if column.check
        and f"delta.constraints.{column.name}_in_range" not in catalog.created[table.name]
    ]
    assert missing_checks == [("rejected_messages", "error")]
