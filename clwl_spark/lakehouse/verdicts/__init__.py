"""Publish the tables `findings` and `verdicts`, and read the verdict on any period from them.

- `model`: `PeriodVerdict`, whose verdict, headline and episodes follow from findings and counts.
- `messages`: the findings about how some puts end. `outages` has those about their waits.
- `delays`: sums the late messages of an episode.
- `doubts`: a doubt as a finding.
- `days`: derives the findings about the messages of each day and feed.
- `standing`: places the stored doubts and the findings of gates on those days.
- `publishing`: puts both together. `published` reads the stored days, and replaces changed ones.
- `reading`: `read_verdict`, which every report, page and metric calls.
"""
