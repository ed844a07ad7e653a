"""Hand-made report data: a day of a parcel service."""

from datetime import UTC, datetime, timedelta

from clwl_spark.lakehouse.choice_changes.listing import ChoiceChange
from clwl_spark.tools.conform.model import Conformity, Disagreement
from clwl_spark.tools.report.data import (
    ChannelFinding,
    Deviation,
    FailedPuts,
    Failures,
    Funnel,
    ObjectShares,
    ReportData,
    ReportedShare,
    ReportHead,
    SnapshotUse,
)

FIRST = datetime(2026, 9, 14, 8, tzinfo=UTC)
HOUR = timedelta(hours=1)


def parcels() -> ReportData:
    """Every section has something to tell; 4,300 outcomes, 50 failed, 7 rejected."""
    return ReportData(
        ReportHead(
            "build/lake", FIRST, FIRST + 4 * HOUR, 4_307, 4_300, 50, 7,
            snapshots=(
                SnapshotUse("monday", FIRST - HOUR, 2_000),
                SnapshotUse("noon", FIRST + 2 * HOUR, 2_300),
            ),
        ),
        (),
        (
            ObjectShares(
                "SHOP1", "PARCEL.IN", 1_400,
                (
                    ReportedShare("DEPOT1", 1_000, 0.5),
                    ReportedShare("DEPOT2", 300, 0.5),
                ),
                100, 5,
            ),
            ObjectShares("HUB1", "TARIFF", 500, (ReportedShare("HUB1", 500),), 0, 1),
        ),
        3, 2_000,
        (
            Deviation(
                "SHOP1", "PARCEL.IN", 1_400, 300, "DEPOT1", "CLWLWGHT 50 of 100", 0.714, 0.5
            ),
        ),
        (
            ChoiceChange(
                FIRST + 2 * HOUR, None, False, "noon", "monday", "cluster_channels", "DEPOT2",
                "FREIGHT.DEPOT2", "CHANNEL(FREIGHT.DEPOT2)", (), "clwlwght", "CLWLWGHT",
                "CLWLWGHT(25)", "CLWLWGHT(75)", 450, ("PARCEL.IN",), ("DEPOT2",), ("DEPOT1",),
            ),
        ),
        (ChannelFinding("SHOP1", "HUB2", "RETAIL.HUB2", "INACTIVE", "TARIFF", 220),),
        (
            ChannelFinding(
                "SHOP1", "DEPOT1", "FREIGHT.DEPOT1.SAT", "RETRYING", "PARCEL.IN", 1_700, 8
            ),
        ),
        Funnel(9_000, {1: 400, 2: 1_200, 8: 1_700, 12: 300, 0: 100}),
        Failures(
            (
                FailedPuts("SHOP2", "PARCEL.BOOK", "", 2085, 25, 25),
                FailedPuts("SHOP1", "PARCEL.BOOK", "DEPOT9", 2087, 20, 400),
                FailedPuts("SHOP1", "fleet/van 7", "", 9999, 1, 1, "TOPIC"),
            ),
            4, {"NO_SNAPSHOT": 5, "UNKNOWN_BIND": 2}, {"SHOP3": 12},
        ),
    )  # fmt: skip


def seen(name: str = "APP1") -> Conformity:
    """Two queue managers: of one all records agree, of the other 30 of 40; the name is its own."""
    ends = {"reason": 0, "dest_qmgr": name, "channel": name, "xmitq": None}
    first = Disagreement(
        name, 6, "2026-09-14T08:00:05Z", name, ends, {**ends, "dest_qmgr": "SRV2"}, "WEIGHT",
        f"CLWLWGHT of {name} is 25, not 50", 40, 40,
        f"on {name}: DISPLAY CLUSQMGR(*)", candidates=[{"dest_qmgr": name, "why": name}],
    )  # fmt: skip
    own, other = {"compared": 40, "agree": 30}, {"compared": 60, "agree": 60}
    return Conformity(
        103, 100, 90,
        [{"qmgr": name, "object_name": name, **own}, {"qmgr": "APP2", "object_name": "Q", **other}],
        [{"qmgr": name, **own}, {"qmgr": "APP2", **other}],
        [{"qmgr": name, "channel": name, "predicted": 40, "seen": 40, "agree": 30}],
        [{"reason": "the message is not in the messages table", "n": 3}], [first],
    )  # fmt: skip
