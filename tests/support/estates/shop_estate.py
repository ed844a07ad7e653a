"""A small estate for tests of storage: it is quick to plan, and fills every table of a run."""

import random
from datetime import timedelta

from support.estates.small_worlds import alias, message, queue, rcvr, tables
from support.random_cases.clusters import SNAPSHOTS, START, Case

SHOPS = ("SHOP1", "SHOP2", "SHOP3", "SHOP4")
GATES = ("GATE1", "GATE2")
WEIGHTS = {"MILL1": 70, "MILL2": 50, "MILL3": 20}
BATCH_SIZE = 250


def _definitions():
    yield from (rcvr(x, "TOWN", f"TOWN.{x}") for x in (*SHOPS, *GATES))
    yield from (rcvr(x, "GRAIN", clwlwght=WEIGHTS.get(x, 50)) for x in (*GATES, *WEIGHTS))
    yield from (alias(x, "ORDER", "FLOUR", cluster="TOWN", defbind="NOTFIXED") for x in GATES)
    yield from (queue(x, "FLOUR", "GRAIN", defbind="NOTFIXED") for x in WEIGHTS)


def shop_case():
    """Shops that order through two gateways, which also put on their own, in three batches.

    Each batch has a new sender to plan, handles that stay open, and puts that fail or are invalid.
    """
    chance, batches = random.Random(5), []
    for batch in range(3):
        habits = [(x, "ORDER") for x in SHOPS[: batch + 2]] + [(x, "FLOUR") for x in GATES]
        habits += [(SHOPS[batch], "TYPO")]
        batches.append(
            [
                message(
                    *chance.choice(habits),
                    batch * BATCH_SIZE + number,
                    put_time=START + timedelta(seconds=batch * BATCH_SIZE + number),
                    message_id=chance.randbytes(24),
                    bind=chance.choice(("NOT_FIXED", "ON_OPEN")) if number % 50 else "SOMETIMES",
                    open_id=chance.randrange(5),
                )
                for number in range(1, BATCH_SIZE + 1)
            ]
        )
    return Case("", tables(*_definitions()) | {"snapshots": SNAPSHOTS}, batches)
