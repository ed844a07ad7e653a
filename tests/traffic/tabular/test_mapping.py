"""Which field is taken for which column: by its name, by what the user says, by a kept file."""

from itertools import permutations

import pytest

from clwl_spark.errors import UsageError
from clwl_spark.traffic.tabular.mapping import map_fields, parse_map_options, save_map


@pytest.mark.parametrize("field", ["put_time", "PUT_TIME", "PutTime", " put-time ", "Put.Time"])
def test_case_and_separators_of_a_name_do_not_count(field):
    assert map_fields([field], {}) == {"put_time": field}


def test_a_field_that_only_contains_a_known_name_is_not_taken():
    assert map_fields(["queue depth", "qmgr2", "get_time", "", "队列"], {}) == {}


def test_the_queue_manager_of_the_put_and_that_of_the_object_are_told_apart():
    assert map_fields(["ObjectQMgrName", "QMgrName", "ObjectName"], {}) == {
        "qmgr": "QMgrName",
        "object_name": "ObjectName",
        "object_qmgr": "ObjectQMgrName",
    }


def test_the_columns_own_name_goes_before_other_names_wherever_it_stands():
    for fields in permutations(["Queue", "Object Name", "Destination"]):
        assert map_fields(fields, {}) == {"object_name": "Object Name"}


def test_of_names_that_are_as_good_the_first_counts():
    assert map_fields(["QName", "Queue"], {}) == {"object_name": "QName"}
    assert map_fields(["Queue", "QName"], {}) == {"object_name": "Queue"}
    assert map_fields(["QMGR", "qmgr"], {}) == {"qmgr": "QMGR"}


def test_a_destination_next_to_a_queue_is_not_the_object():
    assert map_fields(["Destination", "Queue"], {}) == {"object_name": "Queue"}


def test_what_the_user_says_goes_before_any_name_and_the_rest_is_still_found():
    found = map_fields(["put_time", "Größe", "qm", "Arrived"], {"put_time": "Arrived"})
    assert found == {"qmgr": "qm", "put_time": "Arrived"}


def test_a_field_that_the_user_gives_to_a_column_is_not_taken_for_another_by_its_name():
    assert map_fields(["qmgr"], {"object_qmgr": "qmgr"}) == {"object_qmgr": "qmgr"}
    assert map_fields(["qmgr", "QM"], {"object_qmgr": "qmgr"}) == {
        "qmgr": "QM",
        "object_qmgr": "qmgr",
    }
    assert map_fields(["Type"], {"bind": "Type"}) == {"bind": "Type"}


def test_the_user_may_take_one_field_for_two_columns():
    given = {"open_id": "Session", "group_id": "Session"}
    assert map_fields(["Session"], given) == given


def test_a_field_that_the_file_lacks_is_refused_with_the_one_that_is_like_it():
    with pytest.raises(UsageError, match=r"--map put_time=Arived: .*no field 'Arived'.*Arrived"):
        map_fields(["qmgr", "Arrived"], {"put_time": "Arived"})


def test_a_field_may_have_any_characters_and_the_last_word_on_a_column_counts():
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
def test_a_text_that_maps_nothing_is_refused_with_what_to_give(text, said):
    with pytest.raises(UsageError, match=said):
        parse_map_options([text])


def test_a_file_may_have_comments_and_blank_lines_and_words_behind_it_override_it(tmp_path):
    file = tmp_path / "kept.map"
    file.write_bytes(b"# of the export\r\n\r\n  qmgr=Host \r\n \r\nput_time=Col #2\r\nbind=B")
    found = parse_map_options(["qmgr=Before", f"@{file}", "bind=After"])
    assert found == {"qmgr": "Host", "put_time": "Col #2", "bind": "After"}


def test_a_file_may_be_in_latin_1_and_a_folder_is_refused(tmp_path):
    (tmp_path / "latin").write_bytes("qmgr=Größe".encode("latin-1"))
    assert parse_map_options([f"@{tmp_path / 'latin'}"]) == {"qmgr": "Größe"}
    with pytest.raises(UsageError, match="cannot read the mapping file"):
        parse_map_options([f"@{tmp_path}"])


def test_an_unmapped_column_stays_unmapped_in_a_saved_mapping(tmp_path):
    chosen = map_fields(["QM", "bind"], parse_map_options(["bind="]))
    assert chosen == {"qmgr": "QM"}
    assert save_map(tmp_path / "kept", {"a.csv": chosen}, ["bind"]) == ""
    assert map_fields(["QM", "bind"], parse_map_options([f"@{tmp_path / 'kept'}"])) == chosen


def test_files_with_the_same_fields_in_another_order_have_one_mapping_that_is_read_back(tmp_path):
    fields, given = ["Queue Name", "Größe", "QM"], {"msg_length": "Größe"}
    both = {"a.csv": map_fields(fields, given), "b.csv": map_fields(fields[::-1], given)}
    assert save_map(tmp_path / "kept", both) == ""
    assert parse_map_options([f"@{tmp_path / 'kept'}"]) == {
        "qmgr": "QM",
        "object_name": "Queue Name",
        "msg_length": "Größe",
    }


def test_a_kept_file_stays_as_it_is_where_there_is_not_one_mapping(tmp_path):
    file = tmp_path / "kept"
    file.write_text("qmgr=QM\n")
    assert "no new table of puts" in save_map(file, {})
    assert "different" in save_map(file, {"a": {"qmgr": "A"}, "b": {"qmgr": "B"}})
    assert file.read_text() == "qmgr=QM\n"


def test_a_file_that_cannot_be_written_is_told_and_nothing_is_raised(tmp_path):
    assert "cannot write" in save_map(tmp_path / "none" / "kept", {"a": {"qmgr": "A"}})
