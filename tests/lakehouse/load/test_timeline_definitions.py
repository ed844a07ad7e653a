"""What a configuration event makes of the rows of its object, and of whose rows."""

import json

import pytest

from clwl_spark.lakehouse.events.changes import Definitions
from clwl_spark.snapshots.default_view import cached_columns, with_cached_columns
from clwl_spark.tables import TABLES


def row(table, **cells):
    usual = {"snapshot_id": "S1", "observer": "*", "qmgr": "QM1", "source": "base:1"}
    return table, dict.fromkeys(TABLES[table].names) | usual | cells


def queue(name="Q", cluster="K", **more):
    return row("queues", queue=name, cluster=cluster, qtype="QLOCAL", **more)


def receiver(cluster="K", **more):
    return row("cluster_channels", channel="TO.QM1", cluster=cluster, **more)


def event(object_type, name, change="CHANGED", **attributes):
    told = {"change": change, "attributes": json.dumps(attributes), "source": "events:7"}
    return {"qmgr": "QM1", "object_type": object_type, "object_name": name, **told}


def changes(rows, *events):
    definitions = Definitions({x: [y for of, y in rows if of == x] for x, _ in rows})
    for one in events:
        definitions.apply(one)
    return definitions.pop_changes()


def brief(found, *names):
    return [(x.change, *(x.row[name] for name in names)) for x in found]


def test_an_event_changes_only_the_attributes_that_it_has():
    known = queue(clwlrank=3, clwlprty=1, put_enabled=True, altered="then")
    (change,) = changes([known], event("QUEUE", "Q", clwlprty=0, put_enabled=False))
    expected = queue(clwlrank=3, clwlprty=0, put_enabled=False, source="events:7")[1]
    del expected["snapshot_id"]
    assert (change.table, change.change, change.source) == ("queues", "CHANGED", "events:7")
    assert change.row == expected


def test_an_event_confirms_only_the_cached_values_that_it_sets():
    source = with_cached_columns("base:1", {"clwlrank", "put_enabled"})
    known = queue(clwlrank=3, put_enabled=False, source=source)
    (change,) = changes([known], event("QUEUE", "Q", clwlrank=4))
    assert cached_columns(change.row) == {"put_enabled"}


def test_an_attribute_without_a_column_in_the_objects_table_is_ignored():
    told = event("CHANNEL", "TO.QM1", clwlwght=20, xmitq="XQ")
    (change,) = changes([receiver()], told)
    assert (change.row["clwlwght"], "xmitq" in change.row) == (20, False)


def test_an_event_changes_the_shared_and_the_owners_row_but_not_other_observers_rows():
    rows = [queue(observer=x) for x in ("*", "QM1", "QM2")]
    altered = changes(rows, event("QUEUE", "Q", clwlrank=5))
    assert brief(altered, "observer") == [("CHANGED", "*"), ("CHANGED", "QM1")]
    deleted = changes(rows, event("QUEUE", "Q", "DELETED"))
    assert brief(deleted, "observer") == [("REMOVED", "*"), ("REMOVED", "QM1")]


def test_an_event_with_a_namelist_changes_the_object_in_its_known_clusters():
    found = changes([queue(), queue(cluster="L")], event("QUEUE", "Q", cluster=None, maxdepth=9))
    assert brief(found, "cluster", "maxdepth") == [("CHANGED", "K", 9), ("CHANGED", "L", 9)]


@pytest.mark.parametrize(
    ("kind", "attributes", "table"),
    [
        ("TOPIC", {"cluster": "K"}, "topics"),
        ("CHANNEL", {"chltype": "SDR"}, "message_channels"),
        ("CHANNEL", {"chltype": "CLUSSDR", "cluster": "K"}, "cluster_senders"),
        ("LISTENER", {"port": 1415}, "listeners"),
    ],
)
def test_a_created_object_gets_a_row_of_its_own_table(kind, attributes, table):
    (new,) = changes([], event(kind, "NEW", "CREATED", **attributes))
    assert (new.table, list(new.row)) == (table, list(TABLES[table].names[1:]))


def test_a_deletion_leaves_objects_of_another_name_type_or_queue_manager():
    rows = [queue("TO.QM1"), queue("OTHER"), queue("TO.QM1", qmgr="QM2"), receiver()]
    (change,) = changes(rows, event("QUEUE", "TO.QM1", "DELETED"))
    assert (change.table, change.row["qmgr"], change.row["queue"]) == ("queues", "QM1", "TO.QM1")


def test_an_event_without_a_cluster_changes_a_queue_in_all_its_clusters():
    found = changes([queue(cluster="K"), queue(cluster="L")], event("QUEUE", "Q", clwlrank=5))
    assert brief(found, "cluster", "clwlrank") == [("CHANGED", "K", 5), ("CHANGED", "L", 5)]


def test_an_events_cluster_replaces_all_earlier_clusters_for_each_observer():
    rows = [queue(cluster="K", clwlrank=2), queue(cluster="L", clwlrank=2)]
    rows.append(queue(observer="QM1", clwlrank=3))
    found = changes(rows, event("QUEUE", "Q", cluster="M"))
    assert brief(found, "observer", "cluster", "clwlrank") == [
        ("REMOVED", "*", "K", 2),
        ("REMOVED", "*", "L", 2),
        ("ADDED", "*", "M", 2),
        ("REMOVED", "QM1", "K", 3),
        ("ADDED", "QM1", "M", 3),
    ]


def test_leaving_the_cluster_keeps_a_queues_row_but_removes_a_receivers():
    of_queue = changes([queue()], event("QUEUE", "Q", cluster=""))
    assert brief(of_queue, "cluster") == [("ADDED", ""), ("REMOVED", "K")]
    of_receiver = changes([receiver()], event("CHANNEL", "TO.QM1", cluster=""))
    assert brief(of_receiver, "cluster") == [("REMOVED", "K")]


@pytest.mark.parametrize("change", ["CREATED", "CHANGED"])
def test_an_unknown_queue_is_added_for_all_observers_with_only_the_events_attributes(change):
    (new,) = changes([], event("QUEUE", "Q", change, qtype="QALIAS", target="T"))
    assert new.change == "ADDED"
    assert {x: y for x, y in new.row.items() if y is not None} == {
        "observer": "*", "qmgr": "QM1", "queue": "Q", "cluster": "", "qtype": "QALIAS",
        "target": "T", "source": "events:7",
    }  # fmt: skip


def test_a_new_receiver_gets_qmtype_normal_and_a_known_one_keeps_its_qmtype():
    told = event("CHANNEL", "TO.QM1", cluster="K", netprty=2)
    assert brief(changes([], told), "qmtype") == [("ADDED", "NORMAL")]
    assert brief(changes([receiver(qmtype="REPOS")], told), "qmtype") == [("CHANGED", "REPOS")]


def test_a_queue_manager_event_applies_without_an_object_name():
    rows = [row("queue_managers", qmid="ID"), row("queue_managers", qmgr="QM2")]
    found = changes(rows, event("QMGR", "", clwlmruc=4))
    assert brief(found, "qmgr", "qmid", "clwlmruc") == [("CHANGED", "QM1", "ID", 4)]


def test_a_deleted_and_recreated_queue_loses_its_old_attributes():
    again = event("QUEUE", "Q", "CREATED", cluster="K", qtype="QLOCAL")
    found = changes([queue(clwlrank=9)], event("QUEUE", "Q", "DELETED"), again)
    assert brief(found, "clwlrank") == [("CHANGED", None)]


@pytest.mark.parametrize(
    "events",
    [
        [event("QUEUE", "Q", cluster="K", clwlrank=3)],
        [event("QUEUE", "Q", clwlrank=4), event("QUEUE", "Q", clwlrank=3)],
        [event("QUEUE", "NEW", "CREATED"), event("QUEUE", "NEW", "DELETED")],
        [event("QUEUE", "NONE", "DELETED")],
        [event("CHANNEL", "LONE", "CREATED", cluster="")],
    ],
    ids=["the same", "there and back", "come and gone", "never there", "of no cluster"],
)
def test_events_that_leave_every_attribute_as_it_was_are_no_change(events):
    assert changes([queue(clwlrank=3, altered="then")], *events) == []
