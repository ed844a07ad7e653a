"""A random stream of puts, and the exports into which a site may cut it."""

from typing import NamedTuple


class Logged(NamedTuple):
    serial: int
    second: int
    qmgr: str
    object_name: str
    application: int
    logged_at: int


def random_stream(chance, seconds):
    """Return the puts of several applications, some of which reach the log late."""
    stream = []
    # Two timers with one rate and queue would write the same rows, and nobody could tell.
    rates = chance.sample([0.25, 0.5, 1, 2, 3, 8], 3)
    for application, rate in enumerate(rates):
        place = (chance.choice(["SHOP", "HUB"]), chance.choice("AAB"))
        is_timer = chance.random() < 0.5
        late_share = chance.choice([0, 0.03])
        for number in range(int(seconds * rate)):
            second = int(number / rate) if is_timer else chance.randrange(seconds)
            delay = chance.randrange(30) if chance.random() < late_share else 0
            stream.append(Logged(len(stream), second, *place, application, second + delay))
    return stream


def random_exports(chance, stream, seconds):
    """Yield the name and rows of each export, cut by time and perhaps by host or application."""
    cuts = [lambda _: 0, lambda row: row.qmgr, lambda row: row.application]
    feed_of = chance.choice(cuts)
    name = chance.choice(["puts.csv", "puts.csv", "{feed}.csv", "{feed}-{end}.csv"])
    step = seconds // chance.choice([1, 2, 3])
    overlap = chance.choice([0, 80, seconds])
    for end in range(step, seconds + 1, step):
        start = end - step - overlap
        logged = [row for row in stream if row.second >= start and row.logged_at < end]
        for feed in sorted({feed_of(row) for row in logged}):
            yield name.format(feed=feed, end=end), [row for row in logged if feed_of(row) == feed]
