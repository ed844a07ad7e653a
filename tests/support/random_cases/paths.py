"""More objects on the path of a put, added to a random cluster.

Model queues, topic aliases, unusable transmission queues, streaming queues, queue-sharing groups,
and topics with PUB(ASPARENT), PUB(DISABLED) or WILDCARD(BLOCK). The draws come from a stream of
their own, so a seed gives the same cluster as before with these objects added.
"""

import random
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

Row = dict[str, Any]
Tables = dict[str, list[Row]]

SCTQ: Final = "SYSTEM.CLUSTER.TRANSMIT.QUEUE"
TOPIC_STRINGS: Final = ("", "/a", "/a/b", "/a/b/c", "b")


def add_path_objects(
    rng: random.Random, prefix: str, tables: Tables, batches: list[list[Row]]
) -> None:
    """Add the objects to a case's tables and redirect some of its messages to them, in place."""
    paths = _Paths(rng, prefix, tables)
    paths.set_queue_managers()
    paths.set_queues()
    paths.set_topics()
    for qmgr in paths.qmgrs:
        paths.define_objects(qmgr)
    paths.redirect([message for batch in batches for message in batch])


@dataclass(slots=True)
class _Paths:
    """A case that is being extended."""

    rng: random.Random
    prefix: str
    tables: Tables
    qmgrs: list[str] = field(init=False)
    clusters: list[str] = field(init=False)
    queues: list[str] = field(init=False)

    def __post_init__(self) -> None:
        self.qmgrs = sorted({row["qmgr"] for row in self.tables["queue_managers"]})
        self.clusters = sorted({"", *(row["cluster"] for row in self.tables["cluster_channels"])})
        pool = ("Q0", "Q1", "Q2", "Q3", "MODEL", "TA0", "TA1", "STREAMS", "SHARED", "OUT", "GATE")
        self.queues = [self.prefix + name for name in pool]

    def _set(self, table: str, key: tuple[str, ...], draw: Callable[[Row], Row]) -> None:
        """Draw attributes once for each object; now and then a row gets new ones."""
        drawn: dict[tuple[str, ...], Row] = {}
        for row in self.tables[table]:
            name = tuple(row[column] for column in key)
            if name not in drawn or self.rng.random() < 0.05:
                drawn[name] = draw(row)
            row.update(drawn[name])

    def set_queue_managers(self) -> None:
        """Groups, and whether all of a queue manager's queues are known."""
        rng = self.rng
        groups = rng.choice(((None,), (None, f"{self.prefix}G0"), (f"{self.prefix}G0",)))
        defaults = [f"{self.prefix}{x}" for x in ("X0", "Q0", "Q3", "MODEL")] + [SCTQ]

        def draw(row: Row) -> Row:
            return {
                "qsgname": rng.choice(groups),
                "sqqmname": rng.choice((None, "USE", "IGNORE", "IGNORE")),
                "igq": rng.choice((None, False, True, True)),
                "queues_complete": rng.choice((True, True, True, False, None)),
                "defxmitq": rng.choice(defaults) if rng.random() < 0.3 else row["defxmitq"],
            }

        self._set("queue_managers", ("qmgr",), draw)

    def set_queues(self) -> None:
        """Make some of the existing local queues shared, and let some stream."""
        # A queue's rows can differ in `usage`, but it cannot be shared in only some clusters.
        dispositions = {}

        def draw(row: Row) -> Row:
            if row["qtype"] != "QLOCAL" or row["usage"] == "XMITQ":
                return {}
            shared = {"qsgdisp": "SHARED"} if self.rng.random() < 0.2 else {}
            shared = dispositions.setdefault((row["qmgr"], row["queue"]), shared)
            return shared | (self._streaming() if self.rng.random() < 0.2 else {})

        self._set("queues", ("qmgr", "queue", "qtype", "usage"), draw)
        self._unshare_contradictions()

    def _unshare_contradictions(self) -> None:
        """Make a queue private if one of its owner's rows is. In MQ, it cannot be both."""
        by_queue = defaultdict(list)
        for row in self.tables["queues"]:
            if row["observer"] in ("*", row["qmgr"]):
                by_queue[row["snapshot_id"], row["qmgr"], row["queue"]].append(row)
        for rows in by_queue.values():
            shared = [row for row in rows if row.get("qsgdisp") == "SHARED"]
            if len(shared) < len(rows):
                for row in shared:
                    row["qsgdisp"] = "QMGR"

    def _streaming(self) -> Row:
        quality = self.rng.choice(("MUSTDUP", "MUSTDUP", "BESTEF", None))
        return {"streamq": self.rng.choice((*self.queues, "")), "strmqos": quality}

    def set_topics(self) -> None:
        """Inherited PUB, and blocked wildcards."""

        def draw(_: Row) -> Row:
            inherits = {"pub_enabled": None} if self.rng.random() < 0.3 else {}
            return inherits | {"wildcard": self.rng.choice((None, "PASSTHRU", "BLOCK"))}

        self._set("topics", ("qmgr", "topic"), draw)

    def define_objects(self, qmgr: str) -> None:
        """New queues and a local topic, each on some queue managers and in most snapshots."""
        rng, prefix = self.rng, self.prefix
        topics = [f"{prefix}{name}" for name in ("T0", "T0", "T1", "T2", "LOCAL")]
        xmitq = prefix + rng.choice(("X0", "X1", "Q0", "Q3", "MODEL"))
        closed = {"qtype": "QLOCAL", "usage": "XMITQ", "put_enabled": False}
        queues: list[tuple[str, float, Row]] = [
            ("MODEL", 0.6, {"qtype": "QMODEL", **self._streaming()}),
            ("STREAMS", 0.6, {"qtype": "QLOCAL", **self._streaming(), **self._cluster()}),
            ("SHARED", 0.4, {"qtype": "QLOCAL", "qsgdisp": "SHARED", **self._cluster()}),
            ("OUT", 0.7, {"qtype": "QREMOTE", "rname": "Q", "rqmname": "FAR", "xmitq": xmitq}),
            (
                "GATE",
                0.5,
                {"qtype": "QALIAS", "target": rng.choice(self.queues), **self._cluster()},
            ),
            ("CLOSED", 0.15, {**closed, "clchname": f"{prefix}TO.QM{rng.randrange(3)}*"}),
        ]
        queues.append(("XMODEL", 0.1, {"qtype": "QMODEL", "usage": "XMITQ", "clchname": "*"}))
        for name in ("TA0", "TA1"):
            alias = {"qtype": "QALIAS", "targtype": "TOPIC", "target": rng.choice(topics)}
            queues.append((name, 0.6, alias | self._cluster()))
        for name, chance, row in queues:
            self._define("queues", chance, {"qmgr": qmgr, "queue": prefix + name, **row})
        self._define("queues", 0.06, {"qmgr": qmgr, "queue": SCTQ, **closed})
        local = {
            "qmgr": qmgr, "topic": f"{prefix}LOCAL", "topicstr": rng.choice(TOPIC_STRINGS),
            "pub_enabled": rng.choice((True, False, None)), "wildcard": rng.choice((None, "BLOCK")),
        }  # fmt: skip
        self._define("topics", 0.4, local)

    def _cluster(self) -> Row:
        defbind = self.rng.choice(("OPEN", "NOTFIXED", "GROUP"))
        return {"cluster": self.rng.choice(self.clusters), "defbind": defbind}

    def _define(self, table: str, chance: float, row: Row) -> None:
        if self.rng.random() < chance:
            self.tables[table] += [
                {"snapshot_id": snapshot["snapshot_id"], "observer": "*", "cluster": "", **row}
                for snapshot in self.tables["snapshots"]
                if self.rng.random() < 0.9
            ]

    def redirect(self, messages: list[Row]) -> None:
        """Some requests, always the same ones, go to the new objects."""
        rng = self.rng
        names: dict[tuple[Any, ...], Row] = {}
        for message in messages:
            if message["object_type"] in (None, "QUEUE") and message["object_name"]:
                key = (message["qmgr"], message["object_name"], message["object_qmgr"])
                if key not in names:
                    named = (message["qmgr"], f"{self.prefix}G0", rng.choice(self.qmgrs), "FAR")
                    at = rng.choice(named) if rng.random() < 0.35 else ""
                    new = {"object_name": rng.choice(self.queues[4:]), "object_qmgr": at}
                    names[key] = new if rng.random() < 0.5 else {}
                message.update(names[key])
