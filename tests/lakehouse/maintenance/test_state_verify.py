"""`clwl state verify`: outcomes that are replayed lead to what is remembered."""

import json
from collections.abc import Callable
from typing import Any

import pytest
from support.lakes.damaged_lakes import restore
from support.lakes.routed import Routed

from clwl_spark.cli import main
from clwl_spark.lakehouse.maintenance.verify import verify
from clwl_spark.lakehouse.runs.state import current_state_rows
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.routing.state import RoutingState, parse_state, serialize_state

pytestmark = [pytest.mark.full, pytest.mark.slow]

BATCHES = 3
FIRST_HOPS = True


def changed(lake: Lake, change: Callable[[RoutingState], None]) -> str:
    """Change what one queue manager that has chosen and bound remembers; its name."""
    for row in current_state_rows(lake).to_pylist():
        memory = parse_state(row["payload"])
        if memory.bindings and len(memory.balance) > 1 and memory.brought:
            change(memory)
            table = lake.arrow_rows(
                "router_memory", [[*[*row.values()][:3], serialize_state(memory)]]
            )
            lake.merge("router_memory", table)
            return str(row["qmgr"])
    raise AssertionError


def count_more(memory: RoutingState) -> None:
    memory.counter += 1


def see_more(memory: RoutingState) -> None:
    memory.highest_put_seq += 1


def forget_reset(memory: RoutingState) -> None:
    memory.brought = set(sorted(memory.brought)[1:])


def weigh_more(memory: RoutingState) -> None:
    channel = next(iter(memory.balance))
    number, factor = memory.balance[channel]
    memory.balance[channel] = (number, factor + 20)


def bind_elsewhere(memory: RoutingState) -> None:
    bindings = memory.bindings.items()
    memory.bindings = {key: (("OTHER", *route[1:]), at) for key, (route, at) in bindings}


@pytest.mark.parametrize(
    ("change", "what"),
    [
        (see_more, {"highest_put_seq"}),
        (forget_reset, {"reset of"}),
        (weigh_more, {"channel", "balance_history: channel"}),
        (bind_elsewhere, {"binding of"}),
    ],
)
def test_a_changed_routing_state_is_reported(
    lake: Lake, change: Callable[[RoutingState], None], what: set[str]
) -> None:
    assert verify(lake).differences == []
    qmgr = changed(lake, change)
    found = verify(lake).differences
    assert {x.qmgr for x in found} == {qmgr}
    assert all(any(x.what.startswith(y) for y in what) for x in found)
    assert all(any(x.what.startswith(y) for x in found) for y in what)


def test_bindings_that_cannot_be_compared_are_reported(lake: Lake, monkeypatch) -> None:
    assert "bindings" not in verify(lake).untold
    dataset = Lake.dataset

    def unless_messages(self, table, *arguments, **options):
        """As on Spark, if `messages` has deletion vectors."""
        return None if table == "messages" else dataset(self, table, *arguments, **options)

    monkeypatch.setattr(Lake, "dataset", unless_messages)
    assert "bindings" in verify(lake).untold


def test_lost_outcomes_are_reported(lake: Lake, routed: Routed) -> None:
    restore(lake, "outcomes", routed.after[0])
    found = verify(lake).differences
    lost = [x for x in found if not x.qmgr]
    assert [x.what for x in lost] == ["batches of outcomes"]
    assert lost[0].replayed == "1, 2: run clwl state repair"
    assert any(x.what == "counter" for x in found)


def test_the_command_exits_with_1_if_something_differs(capsys: Any, lake: Lake) -> None:
    words = ["state", "verify", "--lake", lake.root]
    assert main(words) == 0
    assert "0 difference(s); compared:" in capsys.readouterr().out
    qmgr = changed(lake, count_more)
    assert main([*words, "--json"]) == 1
    (one,) = json.loads(capsys.readouterr().out)["differences"]
    assert (one["qmgr"], one["what"]) == (qmgr, "counter")
    assert int(one["remembered"]) == int(one["replayed"]) + 1
    assert main(words) == 1
    assert "Replayed from outcomes" in capsys.readouterr().out
