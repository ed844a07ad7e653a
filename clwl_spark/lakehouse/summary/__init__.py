"""The account of a period: its counts, its doubts, and the verdict that follows from both.

Every command and page that says whether a lake's messages arrived reads it.

- `model`: `Account`, and its verdict.
- `doubt`: `Doubt`, and what doubts do to a verdict.
- `reading`: `read_account`, and the list of the functions that find doubts.
- `inquiry`: what those functions are given.
- `volumes`: the rule by which `missing_puts` compares hours with those of earlier weeks.
- `tolerance`: the accepted failures and the share of rejected rows, which a verdict leaves out.
- `faults`: the identity by which a failure is accepted.
- `failures`: the failures by their fault, as new, known or accepted ones.
- `stale`: from when the derived results are out of date.
- `stored`: the table behind the view `doubts`.

The other modules find doubts. To add a kind, write one such function and list it in `reading`.
"""
