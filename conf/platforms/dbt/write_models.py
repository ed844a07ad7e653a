"""Write clwl's views as dbt models, so that dbt and `clwl ask` give the same counts.

Run this where clwl is installed, before the first `dbt build` and after each upgrade.
"""

from pathlib import Path

import clwl_spark as cw

MODELS = ("dispositions_per_hour", "share_per_hour")
FOLDER = Path(__file__).parent / "models" / "clwl"

views = {x["name"]: x for x in cw.views().to_json()["views"]}
FOLDER.mkdir(exist_ok=True)
for name in {x for model in MODELS for x in (model, *views[model]["views"])}:
    view = views[name]
    inputs = [f"{x} AS (FROM {{{{ source('lake', '{x}') }}}})" for x in view["tables"]]
    inputs += [f"{x} AS (FROM {{{{ ref('{x}') }}}})" for x in view["views"]]
    sql = "WITH " + ",\n".join(inputs) + f"\nFROM (\n{view['sql']}\n)" if inputs else view["sql"]
    (FOLDER / f"{name}.sql").write_text(f"-- {view['title']}\n{sql}\n", encoding="utf-8")
