"""Opening a lake for many commands."""

import pytest

from clwl_spark.cli.base.session import open_context
from clwl_spark.errors import UsageError
from clwl_spark.settings import read_settings

pytestmark = pytest.mark.full


def test_settings_without_a_lake_are_rejected(spark):
    settings = read_settings(None, [], {})
    with pytest.raises(UsageError, match="no lake"), open_context(settings, spark=spark):
        pass
