"""The things that a person should know about a period, and the verdict that follows from them.

- `model`: `PeriodFinding`, which gates and assertions return too.
"""
