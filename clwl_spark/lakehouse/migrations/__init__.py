"""Bring a lake of an older format to the current one. No other package knows an older format.

A lake stores its format as a property. Every command checks it first: a writer upgrades an older
lake, and a reader fails. Read `runner.py` first.

- `runner`: checks the format, and runs the migrations in the lake's turn.
- `upgrade`: what a step works with, and how it rewrites rows.
- `replaced`: the tables that a migration has replaced, which `clwl maintain` removes.
- `format_11`: the steps from any of the formats 1 to 10, which stored no number.
- `format_12`: the steps from format 11.

To add a step, write a function that takes an `Upgrade`, and list it in its migration's `STEPS`. A
killed migration starts again from its first step, so a step must select only what it has not done.
To add a format, raise `FORMAT` in `lakehouse/store/format.py`, and list its steps in `MIGRATIONS`.
"""
