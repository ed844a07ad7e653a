"""Random clusters whose real traffic, routed by the reference router, is only partly traced."""

import random
from collections import defaultdict
from typing import Any

from support.estates.orders_worlds import ways
from support.estates.small_worlds import message, qmgr, queue, rcvr, tables

Row = dict[str, Any]
HEALTHY = "healthy"
FAULTS = ("weight", "priority", "suspended", "bound")
CHOICES = 1000


def hidden_worlds(
    seed: int, kinds: list[str], size: int = CHOICES
) -> tuple[dict[str, list[Row]], list[Row], list[Row]]:
    """Return the known tables, messages and records. Cluster n has the sender `Cn.0`."""
    known, messages, records = defaultdict(list), [], []
    for number, kind in enumerate(kinds):
        model, puts, seen = _cluster(random.Random(f"{seed} {number}"), f"C{number}", kind, size)
        for name, rows in model.items():
            known[name] += rows
        messages += puts
        records += seen
    return {**known, "snapshots": known["snapshots"][:1]}, messages, records


def _cluster(
    rng: random.Random, name: str, kind: str, size: int
) -> tuple[Row, list[Row], list[Row]]:
    sender, first = f"{name}.0", int(rng.random() > 0.25)
    hosts = [f"{name}.{x}" for x in range(first, first + rng.randint(2, 5))]
    choices = rng.choice([(50,), (30, 40, 50, 60, 80)])
    weights = {x: rng.choice(choices) for x in hosts}
    host = rng.choice(hosts)
    wrong = [weights[host] // 2, *[min(2 * weights[host], 99)] * (weights[host] <= 50)]
    fault = {
        "weight": {"clwlwght": rng.choice(wrong)},
        "priority": {"clwlprty": 1},
        "suspended": {"suspended": True},
    }.get(kind, {})

    def model(change: Row) -> dict[str, list[Row]]:
        rows = [qmgr(sender, clwluseq="ANY"), *[rcvr(sender, name)] * first]
        for x in hosts:
            rows.append(rcvr(x, name, **{"clwlwght": weights[x], **(change if x == host else {})}))
            rows += [queue(x, y, name, defbind="NOTFIXED") for y in (name, f"ONLY.{x}")]
        return tables(*rows)

    puts, traced = _traffic(rng, sender, name, [f"ONLY.{x}" for x in hosts if x != sender], size)
    handle = {"bind": "ON_OPEN", "open_id": 1} if kind == "bound" else {}
    records = ways(model(fault), [x | handle if x["put_seq"] in traced else x for x in puts])
    return model({}), *([x for x in rows if x["put_seq"] in traced] for rows in (puts, records))


def _traffic(
    rng: random.Random, sender: str, name: str, others: list[str], size: int
) -> tuple[list[Row], set[int]]:
    """Return all puts, and the put_seqs of those in the trace."""
    names = rng.choices([name] * 3 * len(others) + others, k=rng.randint(0, 100))
    unseen, lost, traced = rng.uniform(0, 0.2), rng.uniform(0, 0.1), set()
    # Unseen messages go to the same queue, to one remote host after another, or to all at once.
    bursts = rng.choice([[[name]], [[x] for x in others], [others]])
    while len(traced) < size:
        if rng.random() < unseen / (1 - unseen) / len(bursts[0]):
            names += rng.choice(bursts)
        if rng.random() < 0.002:
            names += [name] * rng.randint(1, 100)
        names.append(name)
        if rng.random() >= lost:
            traced.add(len(names))
    return [message(sender, x, at) for at, x in enumerate(names, 1)], traced
