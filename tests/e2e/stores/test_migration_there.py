"""A lake of an earlier release is migrated in an object store."""

import pytest
from compat.test_hop_migration import unpacked
from support.lakes.lake_rows import rows_of
from support.platforms.object_stores import BUCKET

import clwl_spark as cw
from clwl_spark.errors import LakeFormatError
from clwl_spark.spark.filesystem.files import delete_folder

pytestmark = [pytest.mark.full, pytest.mark.slow]


@pytest.mark.usefixtures("proxy")
def test_a_lake_in_a_bucket_is_migrated(server, spark, tmp_path):
    folder = unpacked("1704febb-complete", tmp_path)
    store, prefix = server.store(), f"{tmp_path.name}/lake"
    for file in filter(lambda path: path.is_file(), folder.rglob("*")):
        store.put(f"{prefix}/{file.relative_to(folder)}", file.read_bytes())
    place = f"s3://{BUCKET}/{prefix}"
    hops = rows_of(place, "hops").total()

    with cw.lake(place, spark=spark) as lake:
        with pytest.raises(LakeFormatError):
            lake.snapshots()
        assert not lake.upgrade().value.was_current
        assert not lake.verify_state().failed
        assert "hop_states" in lake.maintain().value.removed_tables
    assert rows_of(place, "hops").total() == hops
    assert rows_of(place, "runs")
    assert not store.list(f"{prefix}/runs/_delta_log").collect()
    assert not store.list(f"{prefix}/hop_states").collect()
    delete_folder(place)
