"""A user's Spark or pandas DataFrame, and the names of its columns."""

import pandas as pd
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

Frame = DataFrame | pd.DataFrame


def quoted_column(name: str) -> Column:
    """Refer to a user's column, whose name may contain dots or backticks."""
    return F.col("`" + name.replace("`", "``") + "`")
