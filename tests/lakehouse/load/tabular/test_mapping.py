"""Which field is taken for which column: by its name, by what the user says, by a kept file."""

from itertools import permutations

import pytest

from clwl_spark.errors import UsageError
from clwl_spark.tables.puts.mapping import map_fields, parse_map_options, save_map


@pytest.mark.parametrize("field", ["put_time", "PUT_TIME", "PutTime", " put-time ", "Put.Time"])
def test_case_and_separators_in_a_field_name_are_ignored(field):
    assert map_fields([field], {}) == {"put_time": field}


def test_a_field_that_only_contains_a_known_name_is_not_taken():
    assert map_fields(["queue depth", "qmgr2", "get_time", "", "队列"], {}) == {}


def test_the_senders_and_the_objects_queue_manager_map_to_different_columns():
    assert map_fields(["ObjectQMgrName", "QMgrName", "ObjectName"], {}) == {
        "qmgr": "QMgrName",
        "object_name": "ObjectName",
        "object_qmgr": "ObjectQMgrName",
    }


def test_a_columns_exact_name_wins_over_aliases_in_any_position():
    for fields in permutations(["Queue", "Object Name", "Destination"]):
        assert map_fields(fields, {}) == {"object_name": "Object Name"}


def test_the_first_of_equally_good_names_is_used():
    assert map_fields(["QName", "Queue"], {}) == {"object_name": "QName"}
    assert map_fields(["Queue", "QName"], {}) == {"object_name": "Queue"}
    assert map_fields(["QMGR", "qmgr"], {}) == {"qmgr": "QMGR"}


def test_a_destination_next_to_a_queue_is_not_the_object():
    assert map_fields(["Destination", "Queue"], {}) == {"object_name": "Queue"}


def test_the_users_mapping_wins_and_other_columns_are_still_detected():
    found = map_fields(["put_time", "Größe", "qm", "Arrived"], {"put_time": "Arrived"})
    assert found == {"qmgr": "qm", "put_time": "Arrived"}


def test_a_field_that_the_user_maps_is_not_also_mapped_by_its_name():
    assert map_fields(["qmgr"], {"object_qmgr": "qmgr"}) == {"object_qmgr": "qmgr"}
    assert map_fields(["qmgr", "QM"], {"object_qmgr": "qmgr"}) == {
        "qmgr": "QM",
        "object_qmgr": "qmgr",
    }
    assert map_fields(["Type"], {"bind": "Type"}) == {"bind": "Type"}


def test_the_user_may_map_one_field_to_two_columns():
    given = {"open_id": "Session", "group_id": "Session"}
    assert map_fields(["Session"], given) == given


def test_mapping_a_missing_field_fails_and_suggests_a_similar_one():
    with pytest.raises(UsageError, match=r"--map put_time=Arived: .*no field 'Arived'.*Arrived"):
        map_fields(["qmgr", "Arrived"], {"put_time": "Arived"})


def test_a_field_may_have_any_characters_and_a_columns_last_mapping_wins():
    texts = ["put_time=first", "object_name=a=b c", "put_time=@Größe"]
    assert parse_map_options(texts) == {"put_time": "@Größe", "object_name": "a=b c"}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("put_time", "use COLUMN=FIELD"),
        ("", "use COLUMN=FIELD"),
        ("When=put_time", "table has no column When"),
        ("put_tme=When", "no column put_tme.*put_time"),
    ],
)
def test_an_invalid_map_option_fails_with_advice(text, said):
    with pytest.raises(UsageError, match=said):
        parse_map_options([text])


def test_a_map_file_may_have_comments_and_later_options_override_it(tmp_path):
    file = tmp_path / "kept.map"
    file.write_bytes(b"# of the export\r\n\r\n  qmgr=Host \r\n \r\nput_time=Col #2\r\nbind=B")
    found = parse_map_options(["qmgr=Before", f"@{file}", "bind=After"])
    assert found == {"qmgr": "Host", "put_time": "Col #2", "bind": "After"}


def test_a_map_file_may_be_utf_16_but_not_a_folder(tmp_path):
    (tmp_path / "wide").write_bytes("qmgr=Größe".encode("utf-16"))
    assert parse_map_options([f"@{tmp_path / 'wide'}"]) == {"qmgr": "Größe"}
    with pytest.raises(UsageError, match="cannot read the mapping file"):
        parse_map_options([f"@{tmp_path}"])


def test_an_unmapped_column_stays_unmapped_in_a_saved_mapping(tmp_path):
    chosen = map_fields(["QM", "bind"], parse_map_options(["bind="]))
    assert chosen == {"qmgr": "QM"}
    assert save_map(tmp_path / "kept", {"a.csv": chosen}, ["bind"]) == ""
    assert map_fields(["QM", "bind"], parse_map_options([f"@{tmp_path / 'kept'}"])) == chosen


def test_files_with_the_same_fields_in_another_order_share_a_saved_mapping(tmp_path):
    fields, given = ["Queue Name", "Größe", "QM"], {"msg_length": "Größe"}
    both = {"a.csv": map_fields(fields, given), "b.csv": map_fields(fields[::-1], given)}
    assert save_map(tmp_path / "kept", both) == ""
    assert parse_map_options([f"@{tmp_path / 'kept'}"]) == {
        "qmgr": "QM",
        "object_name": "Queue Name",
        "msg_length": "Größe",
    }


def test_a_saved_mapping_is_unchanged_unless_the_files_share_one_mapping(tmp_path):
    file = tmp_path / "kept"
    file.write_text("qmgr=QM\n")
    assert "no new table of puts" in save_map(file, {})
    assert "different" in save_map(file, {"a": {"qmgr": "A"}, "b": {"qmgr": "B"}})
    assert file.read_text() == "qmgr=QM\n"


def test_an_unwritable_map_file_is_reported_without_an_exception(tmp_path):
    assert "cannot write" in save_map(tmp_path / "none" / "kept", {"a": {"qmgr": "A"}})
