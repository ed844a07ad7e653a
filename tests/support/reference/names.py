"""Where names lead, before any choice: SEMANTICS section 2.

Choices, where the text can be read in more than one way:
    1. Row 1's replacement is a step even where nothing is found at the target (P10). A step that
       ends at a transmission queue is none.
    2. The kind of an error is judged by R at that moment: L's own name (row 6) counts as set. A
       put-disabled queue of L's own, shared in no cluster, is found: LOCAL.
"""

from dataclasses import dataclass
from typing import Final

from support.reference.publishing import aliased_string
from support.reference.rows import Row, is_queue_manager_alias
from support.reference.views import View

MAX_STEPS: Final = 16


@dataclass(frozen=True, slots=True)
class Resolution:
    """Where the names lead, before any choice.

    Attributes:
        kind: `QUEUE` or `QMGR` (a cluster choice follows), `LOCAL` or `XMITQ` (the end),
            `TOPIC` (an alias names the topic object `object_name`).
        reason: 0, or why there is no way.
        object_name: O at the end.
        object_qmgr: R at the end.
        bind_default: the DEFBIND that counts.
        path: the objects passed.
        xmitq: the transmission queue, in kind XMITQ.
    """

    kind: str
    reason: int
    object_name: str
    object_qmgr: str
    bind_default: str
    path: tuple[str, ...]
    xmitq: str = ""


class NameWalk:
    """Name resolution of one `(O, R)` on one queue manager (section 2, P9-P13)."""

    def __init__(self, view: View, object_name: str, object_qmgr: str) -> None:
        """Start at `(O, R)`, a blank R being `''`."""
        self.view = view
        self.name = object_name
        self.qmgr = object_qmgr
        self.been: set[tuple[str, str]] = set()
        self.path: list[str] = []
        self.steps = 0
        self.passed_remote_queue = False
        self.defbind: str | None = None
        self.disabled: Resolution | None = None

    def run(self) -> Resolution:
        """Go on until something ends the walk."""
        end: Resolution | None = None
        while end is None:
            end = self._enter()
        if self.disabled is None:
            return end
        no_topic = end.kind == "TOPIC" and aliased_string(self.view, end.object_name) is None
        open_fails = no_topic or end.reason not in (0, 2051)
        return end if open_fails and self.view.settings["queues_complete"] else self.disabled

    def _pass(self, queue: Row) -> None:
        """Remember how the put ends at the first put-disabled object, if the open succeeds."""
        if self.disabled is None and not queue["put_enabled"]:
            self.disabled = self._fail(2051)

    def _enter(self) -> Resolution | None:
        """The loop test, then rows 1-10; null = go on with the new `(O, R)`."""
        if (self.name, self.qmgr) in self.been:
            return self._fail(2189)
        self.been.add((self.name, self.qmgr))
        if self.qmgr == "":
            return self._rows_1_to_5()
        return self._row_6() if self._names_this_queue_manager() else self._rows_7_to_10()

    def _names_this_queue_manager(self) -> bool:
        """The condition of row 6."""
        settings, own = self.view.settings, self.view.own_queue(self.name)
        if self.qmgr in (self.view.qmgr, settings["qsgname"]):
            return True
        is_shared = own is not None and (own["qtype"], own["qsgdisp"]) == ("QLOCAL", "SHARED")
        ignores = settings["sqqmname"] == "IGNORE"
        return is_shared and ignores and self.view.is_in_group_with(self.qmgr)

    def _rows_1_to_5(self) -> Resolution | None:
        own = self.view.own_queue(self.name)
        if own is None:
            return self._end("QUEUE") if self.view.seen_queues(self.name) else self._fail(2085)
        self._look_at(own)
        if own["qtype"] == "QALIAS":
            return self._row_1(own)
        return self._row_3(own) if own["qtype"] == "QREMOTE" else self._row_2(own)

    def _row_1(self, alias: Row) -> Resolution | None:
        self._pass(alias)
        if not self._replace(alias["target"], self.qmgr):
            return self._fail(2189)
        self.been.add((self.name, self.qmgr))
        return self._end("TOPIC") if alias["targtype"] == "TOPIC" else self._target_queue()

    def _target_queue(self) -> Resolution | None:
        """Target rules 2 to 4."""
        target = self.view.own_queue(self.name)
        if target is not None and target["qtype"] == "QMODEL":
            return self._fail(2001)
        if target is not None and target["qtype"] != "QALIAS":
            self._look_at(target)
            return self._row_2(target) if target["qtype"] == "QLOCAL" else self._row_3(target)
        if self.qmgr == "" and self.view.seen_queues(self.name):
            return self._end("QUEUE")
        return self._fail(2082 if target is None else 2001)

    def _row_2(self, queue: Row) -> Resolution:
        if self.qmgr == "" and self.view.is_shared(self.name):
            return self._end("QUEUE")
        return self._this_queue(queue)

    def _row_3(self, remote: Row) -> Resolution | None:
        if is_queue_manager_alias(remote) or self.passed_remote_queue:
            return self._fail(2184)
        self._pass(remote)
        self.passed_remote_queue = True
        may_be_omitted = remote["xmitq"] != "" and not self.view.settings["queues_complete"]
        if remote["rqmname"] == "" and not may_be_omitted:
            return self._fail(2087)
        if remote["xmitq"] != "":
            self.name, self.qmgr = remote["rname"], remote["rqmname"]
            return self._transmit(remote["xmitq"])
        return None if self._replace(remote["rname"], remote["rqmname"]) else self._fail(2189)

    def _row_6(self) -> Resolution | None:
        own = self.view.own_queue(self.name)
        if own is None:
            return self._fail(2085)
        self._look_at(own)
        if own["qtype"] == "QALIAS":
            return self._row_1(own)
        if own["qtype"] == "QREMOTE":
            return self._row_3(own)
        return self._this_queue(own)

    def _this_queue(self, queue: Row) -> Resolution:
        return self._end("LOCAL", reason=0 if queue["put_enabled"] else 2051)

    def _rows_7_to_10(self) -> Resolution | None:
        own = self.view.own_queue(self.qmgr)
        if own is None:
            return self._rows_9_and_10()
        if own["qtype"] == "QLOCAL":
            return self._transmit(self.qmgr) if self._may_transmit(own) else self._fail(2092)
        if is_queue_manager_alias(own):
            return self._row_8(own)
        if self.steps > 0:  # only an RQMNAME leads here after a step
            return self._fail(2091)
        return self._rows_9_and_10() if own["qtype"] == "QALIAS" else self._fail(2087)

    def _row_8(self, alias: Row) -> Resolution | None:
        self.path.append(alias["queue"])
        self._pass(alias)
        if alias["xmitq"] != "" and alias["rqmname"] != self.view.qmgr:
            self.qmgr = alias["rqmname"]
            return self._transmit(alias["xmitq"])
        if alias["rqmname"] == self.qmgr:
            return self._rows_9_and_10()
        return None if self._replace(self.name, alias["rqmname"]) else self._fail(2189)

    def _rows_9_and_10(self) -> Resolution:
        if self.view.sees_queue_manager(self.qmgr):
            return self._end("QMGR")
        if self.view.settings["igq"] and self.view.is_in_group_with(self.qmgr):
            return self._transmit("SYSTEM.QSG.TRANSMIT.QUEUE")
        default = self.view.settings["defxmitq"]
        return self._transmit(default, is_default=True) if default != "" else self._fail(2087)

    def _may_transmit(self, queue: Row) -> bool:
        """True for usage XMITQ, and where the usage is unknown."""
        is_unknown = queue["usage"] is None and not self.view.settings["queues_complete"]
        return is_unknown or queue["usage"] == "XMITQ"

    def _transmit(self, name: str, *, is_default: bool = False) -> Resolution:
        """End at a transmission queue, which is checked."""
        own = self.view.own_queue(name)
        if is_default and name == "SYSTEM.CLUSTER.TRANSMIT.QUEUE":
            reason = 2199
        elif own is None:
            assumed = name.startswith("SYSTEM.") or not self.view.settings["queues_complete"]
            reason = 0 if assumed else 2197 if is_default else 2196
        elif own["qtype"] != "QLOCAL":
            reason = 2198 if is_default else 2091
        elif not self._may_transmit(own):
            reason = 2199 if is_default else 2092
        else:
            reason = 0 if own["put_enabled"] else 2051
        return self._end("XMITQ", name, reason)

    def _look_at(self, queue: Row) -> None:
        """Note the definition: the first one's DEFBIND is what counts (P9)."""
        self.path.append(queue["queue"])
        if self.defbind is None:
            self.defbind = queue["defbind"]

    def _replace(self, name: str, qmgr: str) -> bool:
        """Take one step; false where it is the 17th (P10)."""
        self.steps += 1
        self.name, self.qmgr = name, qmgr
        return self.steps <= MAX_STEPS

    def _bind_default(self, kind: str, reason: int) -> str:
        """The first definition's DEFBIND, else the seen queue's, else OPEN (P9)."""
        if self.defbind is not None:
            return self.defbind
        if kind != "QUEUE" or reason != 0:
            return "OPEN"
        rows = self.view.seen_queues(self.name)
        return str(min(rows, key=lambda row: (row["qmgr"], row["cluster"]))["defbind"])

    def _end(self, kind: str, xmitq: str = "", reason: int = 0) -> Resolution:
        bind = self._bind_default(kind, reason)
        path = tuple(self.path)
        return Resolution(kind, reason, self.name, self.qmgr, bind, path, xmitq)

    def _fail(self, reason: int) -> Resolution:
        """End with a reason; the kind is what would have been looked for."""
        return self._end("QUEUE" if self.qmgr == "" else "QMGR", reason=reason)
