# A dbt project (DuckDB) over a lake. Run `dbt build` after each `clwl daily`.
name: clwl
version: "1.0"
profile: clwl
