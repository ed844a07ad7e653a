"""What a session of Spark is told of a store; `tests/platforms` has it reach them so."""

import pytest

from clwl_spark.spark.filesystem import access
from clwl_spark.spark.filesystem.access import Storage, spark_settings

pytestmark = pytest.mark.full

PLACES = ("s3://bucket/lake", "abfss://lakes@account.dfs.core.windows.net/lake", "gs://bucket/lake")


@pytest.fixture(autouse=True)
def _told_nothing(monkeypatch):
    before = access.current_storage()
    for name in access.store_variables():
        monkeypatch.delenv(name)
    access.use_storage(Storage())
    yield
    access.use_storage(before)


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("is_prepared", [False, True])
def test_address_patience_and_retries_are_handed_on(place, is_prepared):
    access.use_storage(
        Storage(endpoint="https://store.example:9000", timeout_seconds=77, retries=55)
    )
    told = " ".join(spark_settings(place, is_prepared=is_prepared).values())
    assert all(x in told for x in ("store.example:9000", "77", "55"))


@pytest.mark.parametrize("place", PLACES)
def test_a_platform_keeps_its_file_systems_where_nothing_is_said(place):
    assert spark_settings(place, is_prepared=True) == {}


@pytest.mark.parametrize("place", PLACES)
def test_no_setting_has_a_secret(place, monkeypatch):
    for name in (
        "AWS_SECRET_ACCESS_KEY",
        "AZURE_STORAGE_ACCOUNT_KEY",
        "GOOGLE_SERVICE_ACCOUNT_KEY",
    ):
        monkeypatch.setenv(name, "planted")
    assert "planted" not in str(spark_settings(place, is_prepared=False))


@pytest.mark.parametrize("place", ["", "/data/lake", "hdfs://host/lake"])
def test_other_places_need_none(place):
    assert spark_settings(place, is_prepared=False) == {}
