"""The daily job, from the day's files to one verdict. Start with `daily.py`.

- `daily`: the steps, in order.
- `settings`, `result`: what the job is given, and what it returns.
- `ingest`, `validate`, `load`, `restate`: the steps that are also commands of their own.
- `summary`: the account of the puts that the job has changed.

Options and terminal text are in `commands`.
"""
