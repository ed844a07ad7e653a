"""Convert the puts that a caller describes."""

from collections.abc import Mapping
from numbers import Integral
from typing import Final

from clwl_spark.analyses.shares.expected import PutVolume
from clwl_spark.api.arguments import as_dict
from clwl_spark.errors import UsageError

_PAIRS: Final = "{('QM1', 'ORDERS'): 3}"


def as_puts(puts: Mapping[tuple[str, str], int] | None) -> list[PutVolume]:
    """Convert message counts by (queue manager, object)."""
    volumes = []
    for key, count in as_dict("puts", puts or {}, _PAIRS).items():
        match key:
            case (str(qmgr), str(name)) if name and isinstance(count, Integral) and int(count) > 0:
                volumes.append(PutVolume(qmgr, name, messages=float(count)))
            case _:
                raise UsageError(
                    f"invalid puts {puts!r}: expected a dict that maps (queue manager, queue) "
                    f"pairs to positive message counts, as in {_PAIRS}"
                )
    return volumes
