"""Adding true information never makes an answer worse, and what is displayed still counts."""

from collections import Counter
from datetime import UTC, datetime
from random import Random

import pytest
from mq.read.mqsc_texts import session, two_columns
from support.random_cases.seed import SEED
from support.reference.router import Reference

from clwl_spark.mq.read.texts import parse_file
from clwl_spark.snapshots.reading import read_snapshot
from clwl_spark.tables import MESSAGES, TOPOLOGY_TABLES

NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)
HEADS = {
    "CLUSQMGR": 8441, "QCLUSTER": 8409, "QUEUE": 8409, "TCLUSTER": 8633, "TOPIC": 8633,
    "CHANNEL": 8414, "QMGR": 8408, "CHSTATUS": 8417, "SUB": 8096,
}  # fmt: skip


def read(*texts, base=None, merging=False):
    files = [parse_file(text, f"file{at}") for at, text in enumerate(texts)]
    content = read_snapshot(files, "S", base, merging=merging)
    assert content.rejects == []
    return content.tables


def display(qmgr, command, *objects):
    head = f"AMQ{HEADS[command.split('(')[0].split()[0]]}I: Display details."
    blocks = [two_columns(head, [f"{k}({v})" for k, v in x.items()]) for x in objects]
    return session(qmgr, f"     1 : DISPLAY {command}", *blocks)


def routed(tables, senders, names, count):
    rows = {name: tables[name].to_pylist() for name in TOPOLOGY_TABLES}
    rows["snapshots"] = [{"snapshot_id": "S", "valid_from": NOON, "status": "VALID"}]
    blank = dict.fromkeys(MESSAGES.names) | {"put_time": NOON}
    messages = [
        blank
        | {"qmgr": qmgr, "put_seq": at, "object_name": name.split("@")[0], "open_id": name}
        | {
            "object_qmgr": name.partition("@")[2],
            "object_type": "TOPIC" if "/" in name else "QUEUE",
        }
        for qmgr in senders
        for at, name in enumerate(names * count)
    ]
    outcomes = Reference(rows).route(messages)
    columns = ("dest_qmgr", "qmgr", "put_seq", "channel", "xmitq", "reason")
    assert len(outcomes) >= len(messages)
    return [tuple(x[name] for name in columns) for x in outcomes]


def random_objects(rng):
    """Return (owner, type, name, clusters, attributes) of a random pair of clusters."""
    objects = []
    for at, qmgr in enumerate("ABCD"):
        own = rng.choice([["K"], ["K", "J"]])

        def workload():
            return {"CLWLRANK": rng.choice([1, 1, 2]), "CLWLPRTY": rng.choice([3, 3, 4])}

        use = rng.choice(["ANY", "LOCAL"])
        objects.append((qmgr, "QMGR", qmgr, [], {"CLWLUSEQ": use, "REPOS": "K" * (at < 2)}))
        for name in rng.sample(["TO", "ALT"], rng.randint(1, 2)):
            weights = {"CLWLWGHT": rng.randint(1, 99), "NETPRTY": rng.randint(0, 1)}
            objects.append((qmgr, "CHANNEL", f"{name}.{qmgr}", own, workload() | weights))
        for name in rng.sample(["Q1", "Q2", "Q3", "HOP"], 3):
            kind, more = rng.choice([
                ("QLOCAL", {"CLWLUSEQ": rng.choice(["ANY", "QMGR"])}),
                ("QALIAS", {"TARGET": "Q1"}),
                ("QREMOTE", {"RNAME": "" if name == "HOP" else "Q1", "RQMNAME": "A"}),
            ])  # fmt: skip
            more["PUT"] = rng.choice(["ENABLED", "ENABLED", "DISABLED"])
            more["DEFBIND"] = rng.choice(["OPEN", "NOTFIXED", "NOTFIXED"])
            objects.append((qmgr, kind, name, rng.choice([own, own[-1:]]), workload() | more))
        topic = {"TOPICSTR": f"t/{qmgr}", "CLROUTE": rng.choice(["DIRECT", "TOPICHOST"])}
        topic["PUB"] = rng.choice(["ENABLED", "DISABLED"])
        objects.append((qmgr, "TOPIC", f"T{qmgr}", ["K"], topic))
        objects.append(
            (qmgr, "SUB", "S", [], {"TOPICSTR": f"t/{rng.choice('ABCD')}", "DEST": "Q1"})
        )
    return objects


def sharing(kind, clusters):
    if kind in ("QMGR", "SUB", "TOPIC"):
        return dict(zip(["CLUSTER"], clusters, strict=False))
    return (
        {"CLUSTER": "", "CLUSNL": "N"} if clusters[1:] else {"CLUSTER": clusters[0], "CLUSNL": ""}
    )


def dump_of(objects):
    lines = []
    for qmgr, kind, name, clusters, attributes in objects:
        head = f"DEFINE {kind}({name})" + " CHLTYPE(CLUSRCVR)" * (kind == "CHANNEL")
        if kind == "QMGR":
            head = f"* Queue manager name: {qmgr}\nDEFINE NAMELIST(N) NAMES(K,J)\nALTER QMGR"
        pairs = attributes | sharing(kind, clusters)
        lines.append(" ".join([head, *(f"{k}('{v}')" for k, v in pairs.items())]))
    return "\n".join(lines)


def records(viewer, objects):
    """Yield the subject, the attributes that are always shown, and the optional ones."""
    joined = {x for own in objects if own[:2] == (viewer, "CHANNEL") for x in own[3]}
    for qmgr, kind, name, clusters, attributes in objects:
        word = kind if kind in HEADS else "QUEUE"
        if qmgr == viewer:
            types = {"QUEUE": {"TYPE": kind}, "CHANNEL": {"CHLTYPE": "CLUSRCVR"}}.get(word, {})
            yield (
                word,
                {word.replace("QMGR", "QMNAME"): name} | types,
                attributes | sharing(kind, clusters),
            )
        for place in ({"CLUSQMGR": qmgr, "CLUSTER": x} for x in clusters if x in joined):
            if word == "CHANNEL":
                yield "CLUSQMGR", place | {word: name}, attributes | {"SUSPEND": "NO", "QMID": qmgr}
            elif word == "TOPIC":
                yield "TCLUSTER", {word: name, "TYPE": "CLUSTER"} | place, attributes
            else:
                sent = {x: attributes[x] for x in ("PUT", "DEFBIND", "CLWLRANK", "CLWLPRTY")}
                sent["CLUSQT"] = "QMGR" if attributes.get("RNAME") == "" else kind
                yield "QCLUSTER", {word: name, "TYPE": "QCLUSTER"} | place, sent


def random_display(rng, objects):
    viewer = rng.choice("ABCD")
    known = [*records(viewer, objects)]
    subject, example, more = rng.choice(known)
    key = next(iter(example))
    where = rng.choice([*example, *more])
    selection, wanted = rng.choice([
        ("(*)", {}),
        (f"({example[key]})", {key: example[key]}),
        (f"(*) WHERE({where} EQ '{(example | more)[where]}')", {where: (example | more)[where]}),
    ])  # fmt: skip
    asked = rng.sample([*more], rng.randint(0, len(more)))
    shown = [
        always | {x: optional[x] for x in asked if x in optional}
        for of, always, optional in known
        if of == subject and wanted.items() <= (always | optional).items()
    ]
    return display(viewer, f"{subject}{selection * (subject != 'QMGR')} {' '.join(asked)}", *shown)


@pytest.mark.full
@pytest.mark.slow
@pytest.mark.parametrize("case", range(4))
def test_a_true_partial_display_changes_no_route(case):
    rng = Random(f"{SEED}/{case}")
    objects = random_objects(rng)
    dump, displays = dump_of(objects), [random_display(rng, objects) for _ in range(6)]
    names = ["Q1", "Q2", "Q3", "Q1@HOP", "Q1@B", "t/A", "t/B", "t/C"]
    base = read(dump)
    expected = routed(base, "ABCD", names, 4)
    for how, tables in {
        "together": read(*rng.sample([dump, *displays], len(displays) + 1)),
        "merged": read(*displays, base=base, merging=True),
        "later": read(*displays[3:], base=read(*displays[:3], base=base)),
    }.items():
        assert routed(tables, "ABCD", names, 4) == expected, f"{how}, CLWL_SEED={SEED}"


DUMP = "".join(
    f"* Queue manager name: {name}\nDEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(K) "
    f"CONNAME('{name}.example') CLWLWGHT({weight})\n{more}\n"
    for name, weight, more in (
        ("A", 50, ""),
        ("B", 10, "DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)"),
        ("C", 50, "DEFINE QLOCAL(Q) CLUSTER(K) DEFBIND(NOTFIXED)\nALTER QMGR REPOS(K)"),
    )
)


def member(name, **more):
    return {"CLUSQMGR": name, "CHANNEL": f"TO.{name}", "CLUSTER": "K", **more}


def split(tables):
    return Counter(x[0] for x in routed(tables, "A", ["Q"], 60))


def test_a_displayed_weight_wins_and_an_omitted_one_follows_the_definition():
    short = read(DUMP, display("A", "CLUSQMGR(*)", member("B"), member("C")))
    assert split(short) == {"B": 10, "C": 50}
    change = "* Queue manager name: B\nALTER CHANNEL(TO.B) CHLTYPE(CLUSRCVR) CLWLWGHT(50)"
    assert split(read(change, base=short)) == {"B": 30, "C": 30}
    stale = display("A", "CLUSQMGR(*) CLWLWGHT", member("B", CLWLWGHT=25))
    assert split(read(stale, base=short)) == {"B": 20, "C": 40}


def test_an_instance_that_an_unfiltered_display_lacks_is_unknown_to_the_sender():
    only_b = {"QUEUE": "Q", "TYPE": "QCLUSTER", "CLUSQMGR": "B", "CLUSTER": "K"}
    filtered = read(DUMP, display("A", "QCLUSTER(Q) WHERE(CLUSQMGR EQ B)", only_b))
    assert split(filtered) == {"B": 10, "C": 50}
    assert split(read(display("A", "QCLUSTER(Q)", only_b), base=filtered)) == {"B": 60}


def test_a_queue_managers_own_suspension_counts_unless_a_full_repository_disagrees():
    def own(value):
        return display("B", "CLUSQMGR(B) SUSPEND", member("B", SUSPEND=value))

    suspended = read(DUMP, own("YES"))
    assert split(suspended) == split(read(DUMP, base=read(own("YES")), merging=True)) == {"C": 60}
    for resumed in (own("NO"), "* Queue manager name: B\nRESUME QMGR CLUSTER(K)"):
        assert split(read(resumed, base=suspended))["B"] == 10
    repository = display("C", "CLUSQMGR(B) SUSPEND", member("B", SUSPEND="NO"))
    assert split(read(DUMP, own("YES"), repository))["B"] == 10


def test_a_truncated_status_counts_until_a_later_complete_display_omits_it():
    status = {"CHANNEL": "TO.B", "CHLTYPE": "CLUSSDR", "STATUS": "INITIALIZI"}
    starting = read(DUMP, display("A", "CHSTATUS(*)", status))
    assert split(starting) == {"C": 60}
    for name, share in (("*", 10), ("TO.C", 0)):
        empty = session("A", f"     1 : DIS CHS({name})", "AMQ8420I: Channel Status not found.")
        assert split(read(empty, base=starting))["B"] == share


@pytest.mark.parametrize("order", [1, -1])
def test_a_recreated_queue_manager_keeps_both_qmids_and_its_current_channel(order):
    shown = [member("B", QMID="B_2020", CLWLWGHT=1), member("B", QMID="B_2026", CLWLWGHT=50)]
    tables = read(DUMP, display("A", "CLUSQMGR(*) ALL", *shown[::order]))
    (row,) = (x for x in tables["queue_managers"].to_pylist() if x["observer"] == "A")
    assert (row["qmid"], row["other_qmids"], split(tables)["B"]) == ("B_2026", "B_2020", 30)


@pytest.mark.parametrize(("cluster", "strings"), [("K", ["news/x"]), ("J", []), ("' '", [])])
def test_a_subscription_can_name_a_topic_that_is_shared_in_its_cluster(cluster, strings):
    dump = f"{DUMP}DEFINE TOPIC(T) TOPICSTR('news') CLUSTER({cluster})"
    sub = parse_file("DEFINE SUB(S) TOPICOBJ(T) TOPICSTR('x') DEST(Q)", "sub", "B")
    for content in (
        read_snapshot([sub, parse_file(dump, "d")]),
        read_snapshot([sub], base=read(dump)),
    ):
        assert content.tables["subscriptions"]["topicstr"].to_pylist() == strings
        assert len(content.rejects) == (not strings)


@pytest.mark.parametrize(("host", "name"), [("c.example(1414)", "TO.C"), ("x", "TO.+QMNAME+")])
def test_qmname_in_a_cluster_sender_is_the_queue_manager_at_its_address(host, name):
    sender = f"DEFINE CHANNEL('TO.+QMNAME+') CHLTYPE(CLUSSDR) CLUSTER(K) CONNAME('{host}')"
    tables = read(DUMP, f"* Queue manager name: A\n{sender}")
    assert tables["cluster_senders"]["channel"].to_pylist() == [name]
