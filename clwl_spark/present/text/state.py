"""The routing state of queue managers."""

from collections.abc import Sequence
from typing import Final

from clwl_spark.pipeline.maintenance.memory_listing import QmgrMemory
from clwl_spark.present.listing import Listing

_NUMBERS: Final = (
    "Choices",
    "Channels",
    "Bindings",
    "Highest put_seq",
    "Snapshots",
    "Bytes",
    "Batch",
)


def state_table(memories: Sequence[QmgrMemory]) -> Listing:
    """A line per queue manager."""
    rows = []
    for one in memories:
        document = one.to_json()
        rows.append(
            [
                one.qmgr,
                f"{one.choices:,}",
                f"{one.channels:,}",
                "unknown" if one.bindings is None else f"{one.bindings:,}",
                document["oldest"] or "",
                document["newest"] or "",
                "" if one.highest_put_seq is None else f"{one.highest_put_seq}",
                f"{len(one.brought):,}",
                f"{one.bytes:,}",
                f"{one.batch_id}",
            ]
        )
    headings = ("Queue manager", *_NUMBERS[:3], "Oldest binding", "Newest binding", *_NUMBERS[3:])
    title = f"Routing state of {len(memories)} queue manager(s)"
    return Listing(headings, rows, _NUMBERS, title)
