# A dbt project (DuckDB) over a lake. Run `python write_models.py` once, and then `dbt build` after
# each `clwl route`.
name: clwl
version: "1.0"
profile: clwl
