import pytest
from tools.shared.loads.estates import puts_of, route, tables_of

import clwl_spark as cw


@pytest.fixture(scope="package")
def lake(spark, tmp_path_factory):
    """APP reaches PAY through GW. ONLY takes turns from BOTH on A, and HELD binds on open."""
    channels = [("APP", "F", {}), ("GW", "F", {}), ("GW", "K", {}), ("L1", "K", {})]
    channels += [("L2", "K", {"clwlwght": 25}), ("L3", "K", {"clwlwght": 25})]
    channels += [("DR", "K", {"clwlprty": 0})]
    channels += [(name, "M", {"clwlwght": 20}) for name in ("MIX", "BIND", "A", "B")]
    queues = [(host, "PAY", "K", {}) for host in ("L1", "L2", "L3", "DR")]
    queues += [("GW", "PAY.IN", "F", {"qtype": "QALIAS", "target": "PAY"})]
    queues += [("A", "ONLY", "M", {}), *((host, "BOTH", "M", {}) for host in "AB")]
    queues += [(host, "HELD", "M", {"defbind": "OPEN"}) for host in "AB"]
    counts = {("APP", "PAY.IN", 0): 40, ("APP", "PAY.IN", 1): 200, ("GW", "PAY", 1): 200}
    counts |= {("MIX", "ONLY", 0): 200, ("MIX", "BOTH", 0): 400, ("BIND", "HELD", 0): 10}
    with cw.lake(tmp_path_factory.mktemp("load") / "lake", create=True, spark=spark) as opened:
        route(opened, tables_of(channels, queues), puts_of(counts), "Europe/Berlin")
        yield opened
