"""The flows that a change affects, against following every put in both snapshots."""

import pytest

from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.changes.parser import parse_change
from clwl_spark.routing.paths.compare import compare_flows
from clwl_spark.routing.paths.engine import Paths
from clwl_spark.routing.paths.entry_points import entry_points
from clwl_spark.routing.paths.network import Network
from clwl_spark.tools.shared.mqsc.changes import apply_changes
from clwl_spark.tools.what_if import command as what_if
from clwl_spark.tools.what_if.command import WhatIfOptions

pytestmark = [pytest.mark.full, pytest.mark.slow]


def effect_of(before, *commands):
    sides = apply_changes(before.network.snapshot, "S", [*map(parse_change, commands)])
    return Effect(before, Network(sides.changed))


def differences(comparison):
    return {x.put: (x.after.endings, x.after.problems) for x in comparison.changes if x.is_changed}


def assert_equals_full_planning(effect):
    puts = {*entry_points(effect.before.network), *entry_points(effect.changed)}
    puts = [x for x in puts if x.qmgr not in effect.changed.down]
    full = compare_flows(effect.before.flows(puts), Paths(effect.changed).flows(puts))
    narrowed = effect.comparison(dict.fromkeys(effect.possible_puts(members=True), 1))
    assert differences(narrowed) == differences(full)


@pytest.mark.parametrize(
    ("commands", "causes"),
    [
        (["ENDMQM Z1B1"], {"QMGR_DOWN"}),
        (["ALTER SUB(PRICES) DEST(GONE) ON *"], {"OBJECT_NAME"}),
    ],
)
def test_a_change_to_what_decides_arrival(before, gateway, commands, causes):
    effect = effect_of(before, *(x.format(gateway=gateway) for x in commands))
    assert {x.ending.cause for x in effect.comparison().new_harm} == causes
    assert_equals_full_planning(effect)


def test_an_old_problem_is_harm_only_if_it_gets_worse(before):
    broken = effect_of(before, "ALTER QLOCAL(HUB.SERVICE1) MAXDEPTH(0) ON HUBS1").after
    same = effect_of(broken, "ALTER QLOCAL(DLQ) MAXDEPTH(9) ON HUBS1").comparison()
    assert same.assessment.verdict == "ok"
    assert {x.ending.cause for x in same.old_problems} == {"QUEUE_FULL"}
    worse = effect_of(broken, "ALTER QLOCAL(DLQ) PUT(DISABLED) ON HUBS1").comparison()
    assert {x.ending.object: x.ending.disposition for x in worse.new_harm} == {
        "HUB.SERVICE1": Disposition.BLOCKING,
        "DLQ": Disposition.REFUSED,
    }


def test_a_change_that_may_break_a_connection_is_not_ok(context, gateway):
    cipher = f"ALTER CHANNEL(Z1B1.{gateway}) SSLCIPH(TLS_AES_128_GCM_SHA256)"
    for command, puts, verdict in (
        (f"{cipher} ON Z1B1", [], "harm"),
        (f"{cipher} ON *", [], "ok"),
        ("DELETE LISTENER(TCP) ON Z1S1", ["Z1A1:Z1.SERVICE1"], "unknown"),
        ("DELETE LISTENER(TCP) ON HUBS1", ["Z1A1:Z1.SERVICE1"], "ok"),
    ):
        assert (
            what_if.run(context, WhatIfOptions([command], puts=puts)).to_json()["verdict"]
            == verdict
        )
