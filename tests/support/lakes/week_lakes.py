"""Template lakes of the realistic week."""

import shutil

import clwl_spark as cw
from support.estates.week import DAYS, Week
from support.lakes.templates import DAILY_HOPS, run_embedded, template


def copy_week_lake(folder, days=DAYS, *, routed=True):
    """Copy a lake with some days' dumps and puts to a folder. This needs no session."""
    built = template(("week", days), lambda x: run_embedded(None, _build, x, days))
    return shutil.copytree(built / ("routed" if routed else "loaded"), folder)


def _build(spark, folder, days):
    Week().write(folder)
    with cw.lake(folder / "routed", spark=spark) as lake:
        for day in days:
            lake.ingest(folder / day / "dumps", day, valid_from="captured")
        lake.load(sorted(x for day in days for x in (folder / day / "exports").iterdir()))
        shutil.copytree(folder / "routed", folder / "loaded")
        lake.route(hops=DAILY_HOPS)
