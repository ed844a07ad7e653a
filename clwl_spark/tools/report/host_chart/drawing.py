"""Draw a queue's history as SVG: a lane for each host, and the numbered changes below.

Above a lane's bars, the host's episodes give its share and the reason, in one or more rows called
*tracks*. Positions and sizes are in pixels.

A change's size is the number of messages that then went elsewhere, waited or failed. An *interval*
is the time that one bar covers. The host None stands for the puts that failed before a host was
chosen.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final

from clwl_spark.lakehouse.counts.dispositions import format_amount
from clwl_spark.lakehouse.findings.model import PeriodFinding
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.text.plurals import counted
from clwl_spark.rows import group_by, pick, without_empty
from clwl_spark.time_options import TimeSpan
from clwl_spark.tools.report.host_chart.summary import (
    Change,
    Episode,
    Move,
    QueueHistory,
    results_of,
)
from clwl_spark.tools.shared.host_shares import HostInterval
from clwl_spark.tools.shared.svg import (
    NARROW_WIDTH,
    Element,
    bold,
    document,
    element,
    measure,
    text_at,
    wrapped,
)

_WIDTH: Final = 760
_LEFT: Final = 112
_NARROW_LEFT: Final = 80
_LINE: Final = 13
_TRACK_HEIGHT: Final = 2 * _LINE + 2
_MAX_LANES: Final = 6
_MAX_TRACKS: Final = 3
_MAX_CHANGES: Final = 8
_MAX_MOVES: Final = 3
_LEAST_MOVE: Final = 0.02
_LEAST_LABEL: Final = 100
_TICK_WIDTH: Final = 53
_MAX_LINES: Final = 8
_MARK_RADIUS: Final = 8
_TICK_MINUTES: Final = (10, 30, 60, 120, 180, 360, 720, 1440, 2880, 10_080, 40_320, 161_280)

# These have enough contrast on a light and on a dark page.
_COLOURS: Final = {
    "arrived": "#45a578",
    "unintended": "#c2189b",
    "delayed": "#3f86d6",
    "forwarded": "#8d99ab",
    "unknown": "#9467d8",
    "waiting": "#e8930c",
    "failed": "#dc3545",
}
_WORDS: Final = {
    "arrived": "arrived",
    "unintended": "not as intended",
    "delayed": "arrived late",
    "forwarded": "passed on",
    "unknown": "unknown",
    "waiting": "still waiting",
    "failed": "failed",
}
_GREY: Final = "#8d99ab"


def _percent(share: float) -> str:
    rounded = round(100 * share)
    if rounded in (0, 100) and 0 < share < 1:
        return "<1%" if rounded == 0 else ">99%"
    return f"{rounded}%"


def _time(instant: datetime, zone: tzinfo) -> str:
    """Format a time for a label, such as "Mon 4 Jan 18:30"."""
    at = instant.astimezone(zone)
    return f"{at:%a} {at.day} {at:%b %H:%M}"


def _length(width: timedelta) -> str:
    """Describe a duration in the largest unit that divides it, as in "day" or "90 minutes"."""
    sizes = {"day": timedelta(days=1), "hour": timedelta(hours=1), "minute": timedelta(minutes=1)}
    unit = next((unit for unit, size in sizes.items() if not width % size), "minute")
    return unit if width == sizes[unit] else counted(width // sizes[unit], unit)


@dataclass(frozen=True, slots=True)
class _Lane:
    """One host, or several that are drawn as their average."""

    label: str
    intervals: Sequence[HostInterval]
    episodes: Sequence[Episode] = ()
    hosts: int = 1
    breaches: Sequence[PeriodFinding] = ()
    is_standby: bool = False

    def bars(self) -> dict[datetime, dict[str, float]]:
        by_start = group_by(self.intervals, lambda interval: interval.starts_at)
        return {start: results_of(intervals) for start, intervals in by_start.items()}

    def peak(self) -> float:
        """Return the number of messages in the lane's highest bar, per host."""
        return max((sum(bar.values()) for bar in self.bars().values()), default=0) / self.hosts


def _lanes(history: QueueHistory) -> list[_Lane]:
    """Return a lane for each host. If there are too many, the least important share one."""
    # The episodes are keyed by host, the most important first.
    hosts = list(history.episodes)
    named = hosts if len(hosts) <= _MAX_LANES else hosts[: _MAX_LANES - 1]
    by_host = group_by(history.intervals, lambda interval: interval.host)
    lanes = [
        _Lane(
            host or "No host",
            by_host.get(host, []),
            history.episodes[host],
            breaches=[breach for breach in history.breaches if breach.host == host],
            is_standby=host in history.standbys,
        )
        for host in sorted(named, key=lambda host: (host is None, host))
    ]
    others = len(hosts) - len(named)
    if others:
        intervals = [interval for interval in history.intervals if interval.host not in named]
        lanes.append(_Lane(f"{others:,} other hosts", intervals, hosts=others))
    return lanes


def draw_history(history: QueueHistory, *, is_narrow: bool = False) -> Element:
    """Return the chart as an `svg` element, whose text has the colour of the page around it."""
    return _Chart(history, is_narrow=is_narrow).draw()


class _Chart:
    """Draws from top to bottom. `top` is where the next part begins."""

    def __init__(self, history: QueueHistory, *, is_narrow: bool) -> None:
        self.history = history
        self.width = NARROW_WIDTH if is_narrow else _WIDTH
        self.left = _NARROW_LEFT if is_narrow else _LEFT
        self.right = self.width - 8
        self.lanes = _lanes(history)
        self.peak = max(lane.peak() for lane in self.lanes) or 1
        self.is_roomy = len(self.lanes) <= _MAX_LANES // 2
        self.choosers = {interval.qmgr for interval in history.intervals}
        largest = sorted(history.changes, key=lambda change: -change.size)[:_MAX_CHANGES]
        self.changes = sorted(largest, key=lambda change: change.at)
        self.top = 0.0

    def draw(self) -> Element:
        parts = [*self._heading()]
        # Leave room above the lanes for the changes' numbers. They are drawn after the lanes,
        # because their lines reach down to the last one.
        marks_top = self.top
        self.top += 2 * _MARK_RADIUS + 4 if self.changes else 0
        for lane in self.lanes:
            parts += self._lane(lane)
        parts += self._marks(marks_top)
        parts += self._axis()
        parts += self._key()

        changes = "".join(
            f" {_time(change.at, self.history.zone)}: {change.text}." for change in self.changes
        )
        label = f"Arrivals per host for {self.history.name}.{changes}"
        return document(parts, self.width, self.top + 4, label)

    def _place(self, at: datetime) -> float:
        history = self.history
        fraction = (at - history.start) / (history.end - history.start)
        return self.left + (self.right - self.left) * min(1.0, max(0.0, fraction))

    def _heading(self) -> Iterator[Element]:
        history = self.history
        (title,) = wrapped(history.name, self.width / 2, 1) or [""]
        yield text_at(0, 14, bold(title), ": arrivals per host", font_size=14)
        self.top = 17
        chosen_on = _names_or_count(self.choosers)
        scale = f"Bars: puts per {_length(history.width)}, up to {format_amount(self.peak)}"
        for line in wrapped(
            f"Chosen on {chosen_on}. {scale}. Times in {history.zone}.", self.width, 3
        ):
            self.top += _LINE
            yield text_at(0, self.top, line, opacity=0.75)

        results = list(without_empty(results_of(history.intervals)))
        if any(lane.breaches for lane in self.lanes):
            results.append("unintended")
        left = 0.0
        self.top += _LINE + 2
        for result in results:
            size = measure(_WORDS[result]) + 13
            if left + size > self.width:
                left = 0.0
                self.top += _LINE
            yield element(
                "rect", x=left, y=self.top - 8.5, width=9, height=9, fill=_COLOURS[result]
            )
            yield text_at(left + 13, self.top, _WORDS[result])
            left += size + 10
        self.top += 8

    def _lane(self, lane: _Lane) -> Iterator[Element]:
        """Draw a lane's name, episodes and bars, and move `top` below it."""
        top = self.top
        tracks = _tracks(lane.episodes)
        names = self._lane_names(lane)
        bar_height = 44 if self.is_roomy else 26
        drawing_height = max(1, len(tracks)) * _TRACK_HEIGHT + bar_height
        bottom = top + max(drawing_height, len(names) * _LINE) + 4

        for number, name in enumerate(names, 1):
            yield text_at(0, top + number * _LINE, name)
        for number, track in enumerate(tracks):
            track_top = top + number * _TRACK_HEIGHT
            starts = sorted(self._place(episode.starts_at) for episode in track)
            for episode in track:
                # Episodes of a track can overlap a little, but their labels must not.
                left = self._place(episode.starts_at)
                label_end = next((start for start in starts if start > left), self.right)
                # A host with no share has no bars here, so the label can use the lane's height.
                is_empty = len(tracks) == 1 and not episode.share
                lines = int((bottom - track_top) / _LINE) if is_empty else 2
                yield self._episode(lane, episode, (track_top, bottom), lines, label_end)
        if lane.hosts > 1:
            yield text_at(self.left + 3, top + _LINE, "Their average", opacity=0.75)
        yield from self._bars(lane, bottom, bar_height)
        yield element("path", d=f"M0 {bottom:g}H{self.right}", stroke=_GREY, stroke_width=0.7)
        self.top = bottom + 1

    def _lane_names(self, lane: _Lane) -> list[Element | str]:
        """Return the lines at a lane's left: the host's name in bold, then its totals by result."""
        totals = results_of(lane.intervals)
        # Late messages count as arrived here, so that the totals match the view `traffic`.
        totals["arrived"] += totals.pop("delayed")
        names = wrapped(lane.label, self.left - 8, 5)
        role = ["standby"] if lane.is_standby else []
        amounts = _amounts(totals) or ["0 arrived"]
        lines = [line for amount in amounts for line in wrapped(amount, self.left - 2, 2)]
        return [*map(bold, names), *role, *lines]

    def _episode(
        self,
        lane: _Lane,
        episode: Episode,
        edges: tuple[float, float],
        lines: int,
        label_end: float,
    ) -> Element:
        """Shade a time in which a host was out or in trouble, and write its share and reason.

        `edges` are the top and bottom of its area. Its label can have up to `lines` lines, and must
        stay left of `label_end`.
        """
        top, bottom = edges
        left = self._place(episode.starts_at)
        width = max(1.0, self._place(episode.ends_at) - left)
        share = _percent(episode.share)
        text = f"{share} {episode.main.reason}{self._where(episode.choosers)}"
        area = {"x": left, "y": top, "width": width, "height": bottom - top}
        start = _time(episode.starts_at, self.history.zone)
        end = _time(episode.ends_at, self.history.zone)
        parts = [
            element("title", f"{start} to {end}: {text}"),
            element("rect", **_shading(episode, is_standby=lane.is_standby), **area),
        ]
        room = min(width, label_end - left) - 6
        if room >= measure(share):
            label = wrapped(text, room, lines)
            # A label that is cut is of no use in a narrow space.
            is_useful = label and (" ".join(label) == text or room >= _LEAST_LABEL)
            first, *others = label if is_useful else [share]
            parts.append(text_at(left + 3, top + _LINE, bold(share), first.removeprefix(share)))
            for number, line in enumerate(others, 2):
                parts.append(text_at(left + 3, top + number * _LINE, line))
        return element("g", *parts)

    def _bars(self, lane: _Lane, bottom: float, height: float) -> Iterator[Element]:
        """Draw a stacked bar for each interval, with its counts as a tooltip.

        The bars stand on `bottom`, and the highest one of the whole chart has this `height`.
        """
        for start, results in lane.bars().items():
            left = self._place(start)
            # Leave a gap before the next bar.
            width = 0.86 * (self._place(start + self.history.width) - left)
            top = bottom
            parts = []
            span = TimeSpan(start, start + self.history.width)
            broken = [x.subject for x in lane.breaches if span.overlaps(TimeSpan(x.since, x.until))]
            for result, count in without_empty(results).items():
                # A lane of several hosts shows their average. Even a tiny count gets a pixel.
                size = max(1.0, height * count / lane.hosts / self.peak)
                top -= size
                area = {"x": left, "y": top, "width": width, "height": size}
                colour = _COLOURS["unintended" if broken and result == "arrived" else result]
                parts.append(element("rect", fill=colour, **area))
            title = f"{_time(start, self.history.zone)}: {', '.join(_amounts(results))}"
            if broken:
                title += f". This breaks {join_names(broken)}"
            yield element("g", element("title", title), *parts)

    def _marks(self, top: float) -> Iterator[Element]:
        """Draw a line through all lanes at each change. Numbers that would collide move aside.

        The numbers are drawn at `top`, and the lines run down to the end of the last lane.
        """
        spacing = 2 * _MARK_RADIUS + 1
        centre = float(self.left - spacing)
        for number, change in enumerate(self.changes, 1):
            left = self._place(change.at)
            # This is as far right as the number can go, and still leave room for the later ones.
            last_free = self.width - _MARK_RADIUS - spacing * (len(self.changes) - number)
            centre = min(max(left, centre + spacing), last_free)
            line = f"M{centre:.1f} {top + 2 * _MARK_RADIUS:g}L{left:.1f} {top + spacing + 3:g}"
            style = {"stroke": "currentColor", "stroke_dasharray": "3 2", "fill": "none"}
            yield element("path", d=f"{line}V{self.top:g}", opacity=0.7, **style)
            yield _number(number, centre, top + _MARK_RADIUS)

    def _axis(self) -> Iterator[Element]:
        history = self.history
        length = history.end - history.start
        spacings = (timedelta(minutes=minutes) for minutes in _TICK_MINUTES)
        most = (self.right - self.left) // _TICK_WIDTH
        fitting = (spacing for spacing in spacings if length / spacing <= most)
        spacing = next(fitting, length / most)

        # Start at the next multiple of the spacing, or the next midnight if it exceeds a day.
        # Arithmetic within one zone follows its clocks, so the ticks stay round when those change.
        start = history.start.astimezone(history.zone)
        epoch = datetime(1970, 1, 1, tzinfo=start.tzinfo)
        tick = start + (epoch - start) % min(spacing, timedelta(days=1))
        previous_day = None
        while tick < history.end:
            left = self._place(tick.astimezone(UTC))
            yield element("path", d=f"M{left:.1f} {self.top:g}v4", stroke=_GREY)
            labels = _tick_labels(tick, spacing, is_new_day=tick.date() != previous_day)
            for number, label in enumerate(labels, 1):
                centre = min(left, self.width - measure(label) / 2)
                yield text_at(centre, self.top + 2 + number * _LINE, label, text_anchor="middle")
            previous_day = tick.date()
            tick += spacing
        self.top += 2 * _LINE + 8

    def _key(self) -> Iterator[Element]:
        indent = 2 * _MARK_RADIUS + 6
        for number, change in enumerate(self.changes, 1):
            yield _number(number, _MARK_RADIUS + 1, self.top + _MARK_RADIUS + 1)
            where = self._where({row.qmgr for row in change.after})
            heading = f"{_time(change.at, self.history.zone)} · {change.text}{where}"
            lines: list[Element | str] = [
                *map(bold, wrapped(heading, 0.9 * (self.width - indent), _MAX_LINES))
            ]
            lines += wrapped(_effect(change), self.width - indent, _MAX_LINES)
            for line in lines:
                self.top += _LINE
                yield text_at(indent, self.top, line)
            self.top += 5
        smaller = len(self.history.changes) - len(self.changes)
        if smaller:
            note = f"{counted(smaller, 'smaller change')} not marked. Select a shorter period."
            for line in wrapped(note, self.width - indent, 2):
                self.top += _LINE
                yield text_at(indent, self.top, line, opacity=0.75)

    def _where(self, choosers: set[str]) -> str:
        """Say which of the chart's choosing queue managers something concerns, unless all."""
        return "" if choosers == self.choosers else f" (on {_names_or_count(choosers)})"


def _amounts(results: Mapping[str, float]) -> list[str]:
    return [f"{format_amount(count)} {_WORDS[x]}" for x, count in without_empty(results).items()]


def _shading(episode: Episode, *, is_standby: bool) -> dict[str, str | float]:
    """Return an episode's fill: red if messages failed or waited, orange if the host was out.

    A host is out if the workload rules gave it no share. For a declared standby, that is normal.
    """
    colour = _COLOURS["failed"] if episode.is_troubled else _COLOURS["waiting"]
    # Any other episode gets a transparent area, which still shows the tooltip.
    is_shaded = episode.is_troubled or (episode.is_excluded and not is_standby)
    return {"fill": colour, "opacity": 0.16 if is_shaded else 0}


def _tick_labels(tick: datetime, spacing: timedelta, *, is_new_day: bool) -> list[str]:
    """Return the lines below a tick: only the date if ticks are days apart, or else the time.

    The first time of each day gets the date below it.
    """
    if spacing >= timedelta(days=1):
        return [f"{tick:%d %b}"]
    time = f"{tick:%H:%M}"
    return [time, f"{tick:%a} {tick.day} {tick:%b}"] if is_new_day else [time]


def _tracks(episodes: Sequence[Episode]) -> list[list[Episode]]:
    """Arrange a host's episodes in rows. They overlap if its senders had different reasons.

    Troubled and then busy episodes are placed first. Those that fit in none of the first
    `_MAX_TRACKS` rows are left out.
    """
    tracks: list[list[Episode]] = []
    for episode in sorted(episodes, key=lambda episode: (not episode.is_troubled, -episode.total)):
        for track in tracks:
            if not any(_overlap(episode, other) for other in track):
                track.append(episode)
                break
        else:
            tracks.append([episode])
    return tracks[:_MAX_TRACKS]


def _overlap(first: Episode, second: Episode) -> bool:
    """Return whether two episodes overlap by so much that their labels would collide.

    Senders notice one outage minutes apart, so a small overlap is ignored.
    """
    shared = min(first.ends_at, second.ends_at) - max(first.starts_at, second.starts_at)
    shorter = min(first.ends_at - first.starts_at, second.ends_at - second.starts_at)
    return shared > shorter / 10


def _names_or_count(qmgrs: set[str]) -> str:
    return counted(len(qmgrs), "queue manager") if len(qmgrs) > 1 else join_names(qmgrs)


def _number(number: int, centre: float, middle: float) -> Element:
    ring = element(
        "circle", cx=centre, cy=middle, r=_MARK_RADIUS - 0.5, fill="none", stroke="currentColor"
    )
    return element("g", ring, text_at(centre, middle + 4, bold(str(number)), text_anchor="middle"))


def _effect(change: Change) -> str:
    """Return a sentence on the hosts' new shares, and one on any delayed or failed messages.

    The second quotes the explanation of the row with the most failed or waiting messages.
    """
    # The main move is always quoted. If there are too many others, the slight ones go first.
    main, *others = change.moves()
    if len(others) >= _MAX_MOVES:
        others = [move for move in others if move.distance >= _LEAST_MOVE]
    shares = ", ".join(map(_move_text, [main, *others][:_MAX_MOVES]))
    troubles = _amounts(pick(results_of(change.after), ("delayed", "waiting", "failed")))
    if not troubles:
        return f"{shares}."
    worst = max(change.after, key=lambda row: row.failed + row.waiting)
    detail = f": {worst.detail}" if worst.detail else ""
    return f"{shares}. {', '.join(troubles)}{detail}."


def _move_text(move: Move) -> str:
    """Return a host and its new share, after its earlier share if that reads differently."""
    host = move.host or "no host"
    after = _percent(move.after)
    if move.before is None or _percent(move.before) == after:
        return f"{host} {after}"
    return f"{host} {_percent(move.before)} → {after}"
