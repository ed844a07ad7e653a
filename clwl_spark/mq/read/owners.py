"""Identify the queue manager of a script that does not name one, if there is only one answer.

A file's name counts only if the contents agree: APP.mqsc and GW.mqsc are two queue managers, but
QUEUES.mqsc and CHANNELS.mqsc are not.

A script's owner is the queue manager that runs it.
"""

import os
import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum
from itertools import chain, combinations
from pathlib import PurePath
from types import MappingProxyType
from typing import Final

from clwl_spark.errors import first_names
from clwl_spark.mq.attributes import MESSAGE_CHANNEL_TYPES
from clwl_spark.mq.read.deployments import INSERT, QMGR_NAME, Item, Mount, is_qmgr_name
from clwl_spark.mq.read.keywords import MQ_SYNTAX
from clwl_spark.mq.read.records import (
    Definition,
    all_definitions,
    by_name,
    definitions_of,
    with_attribute,
    with_subtype,
)
from clwl_spark.mq.read.texts import FileReading, all_qmgrs, all_states, parse_file
from clwl_spark.mq.read.uniform import apply_to_members
from clwl_spark.mq.text.lists import among, only_name, other_than
from clwl_spark.mq.text.plurals import plural
from clwl_spark.rows import group_by, only_keys, pick, without_empty, without_keys, without_nulls

_TO: Final = re.compile(
    r"(.*?)[._]?(?<![A-Za-z0-9])TO[._](.+)|([^._]+)[._]([^._]+)|([^.]+)\.([^.]+)"
)


def confirmed_names(
    scripts: Mapping[str, FileReading], readings: Sequence[FileReading]
) -> dict[str, str]:
    """Return the queue manager of each script that is evidently named after one, by file.

    `scripts` are the files that name no queue manager, and `readings` are all files.
    """
    others = [reading for reading in readings if reading.source not in scripts]
    objects = _all_objects([*scripts.values(), *others])
    # An RQMNAME that is also the name of a QREMOTE is an alias, and not a real queue manager.
    known = (_values_of(objects, "RQMNAME") - _names_of_type(objects, "QREMOTE")) | all_qmgrs(
        others
    )
    clusters = _values_of(objects, "CLUSTER")
    # Channel name -> its number of definitions. Two suggest that the files have both ends.
    channel_ends = Counter(
        channel.name for channel in with_subtype(objects, *MESSAGE_CHANNEL_TYPES)
    )
    memberships = [
        {each.attributes.get("CLUSTER", "") for each in with_subtype(defined, "CLUSRCVR")}
        for defined in map(file_objects, scripts.values())
    ]
    shared = {cluster for cluster, count in Counter(chain(*memberships)).items() if count > 1}
    are_all_members = all(own & shared for own in memberships)

    def qmgr_of(path: PurePath, script: FileReading) -> str:
        """Return the queue manager that a script is named after, or ''.

        QM1.mqsc is for QM1 if its channels have QM1 in their names, or other definitions or files
        refer to QM1. An upper-case name is enough if all scripts define members of shared clusters.
        """
        defined = file_objects(script)
        # Only its CLUSRCVRs count, and the message channels whose other end is also in the files.
        channel_names = " ".join(
            definition.name
            for definition in defined
            if definition.subtype == "CLUSRCVR" or channel_ends[definition.name] > 1
        )
        # A script named after the destination of its remote queues is not the destination's.
        remote_queues = with_attribute(defined, "RNAME")
        referenced = known - _values_of(remote_queues, "RQMNAME")
        is_member_name = are_all_members and path.stem.isupper()
        for name in (path.stem, path.stem.upper()):
            # A script that is named after a cluster says nothing about its queue manager.
            if not QMGR_NAME.fullmatch(name) or name in clusters:
                continue
            if _is_word_of(name, channel_names) or name in referenced or is_member_name:
                return name
        # The name may be only one word of the file's name, as in QM1_queues.mqsc.
        name = name_in_channels(defined)
        return name if name in referenced and name.upper() in file_name_words(path) else ""

    return without_empty({file: qmgr_of(PurePath(file), scripts[file]) for file in scripts})


def _all_objects(readings: Iterable[FileReading]) -> list[Definition]:
    return all_definitions(all_states(readings))


def _values_of(objects: Iterable[Definition], *keywords: str) -> set[str]:
    return {each.attributes.get(keyword, "") for each in objects for keyword in keywords} - {""}


def _addressed_qmgrs(objects: Iterable[Definition]) -> set[str]:
    return _values_of(objects, "RQMNAME", "DESTQMGR")


def _names_of_type(objects: Iterable[Definition], *subtypes: str) -> set[str]:
    return set(by_name(with_subtype(objects, *subtypes)))


def unconfirmed_names(readings: Sequence[FileReading]) -> set[str]:
    """Return the queue manager names that come from file names and that no MQSC confirms.

    A name is confirmed if it is part of a channel's name, is an RQMNAME or CLUSQMGR, or is stated
    in a file's contents.
    """
    states = all_states(readings)
    channels = " ".join(by_name(definitions_of(states, "channel")))
    referenced = _values_of(all_definitions(states), "RQMNAME", "CLUSQMGR")
    referenced |= all_qmgrs(reading for reading in readings if reading.is_named)
    stems = {state.qmgr for state in states if state.qmgr == PurePath(state.source).stem}
    return {stem for stem in stems - referenced if not _is_word_of(stem, channels)}


def _is_word_of(name: str, text: str) -> bool:
    return bool(re.search(rf"(?<![A-Za-z0-9]){re.escape(name)}(?![A-Za-z0-9])", text))


def name_in_channels(objects: Sequence[Definition]) -> str:
    """Infer a script's queue manager from the names of its channels, or return ''.

    The known conventions are FROM.TO, FROM.TO.DESTINATION, TO.DESTINATION and CLUSTER.DESTINATION.

    For example, a sender QM1.TO.QM2 is defined on QM1. All channels must give the same name.
    """
    names = set(map(_name_in_cluster_receiver, with_subtype(objects, "CLUSRCVR")))
    for channel in with_subtype(objects, *MESSAGE_CHANNEL_TYPES):
        names |= _name_of_own_end(channel)
    name = only_name(names)
    return name if QMGR_NAME.fullmatch(name) else ""


def _name_in_cluster_receiver(channel: Definition) -> str:
    """Return the queue manager in a CLUSRCVR's name, such as QM1 for TO.QM1 or CL1.QM1; or ''."""
    cluster = re.escape(channel.attributes.get("CLUSTER", ""))
    without_cluster = re.sub(rf"^{cluster}[._]|[._]{cluster}$", "", channel.name)
    name = re.sub(r"^TO[._]", "", without_cluster)
    return name if name != channel.name else ""


def _name_of_own_end(channel: Definition) -> set[str]:
    """Infer the queue manager that defines a message channel from the channel's name.

    QM1.TO.QM2 gives {"QM1"} for a sender, and {"QM2"} for a receiver. A sender TO.QM2 gives an
    empty set, because it is no evidence. A name that follows no convention gives {""}, which stops
    the caller from inferring a name from the other channels.
    """
    match = _TO.fullmatch(channel.name)
    if match is None:
        return {""}
    # `_TO` has a pair of groups for each naming convention, and only one pair matches.
    sender, receiver = other_than(match.groups(), None)
    own_end = receiver if channel.subtype in ("RCVR", "RQSTR") else sender
    return {own_end} - {""}


def file_name_words(path: PurePath) -> list[str]:
    """Return the words of a file's name in upper case, without its suffixes."""
    return re.findall(r"[A-Z0-9]+", re.sub(r"(?i)\.(?:mqsc?|ya?ml)\b.*", "", path.stem).upper())


def file_objects(reading: FileReading) -> list[Definition]:
    return all_definitions(reading.states)


PLACEHOLDER: Final = "UNNAMED"
"""The name of the only queue manager, if no file has its real one."""

_STATEMENT: Final = re.compile(MQ_SYNTAX.statement)
_LIKE_QMGR: Final = re.compile(r"(?!(?:QM|QMGR|QMGRS|MQM)$)\w*QM\w*|MQ\d\w*")
_SUBJECT: Final = re.compile(
    r"\d*(?:(?:ALIAS|AUTH|AUTHREC|BASE|CHANNEL|CHLAUTH|CLIENT|CLUSTER|COMMON|CONF|CONFIG|CONFIGURATION"
    r"|CREATE|CUSTOM|DEFAULT|DEFINE|DEFINITION|DEV|DYNAMIC|INIT|LISTENER|LOCAL|MQ|MQSC|OBJECT|QM"
    r"|QMGR|QUEUE|REMOTE|SECURITY|SETUP|SSL|STATIC|SUB|SUBSCRIPTION|TLS|TOPIC)(?:E?S)?)?"
)


class OwnerEvidence(Enum):
    """What shows whose script it is. The value completes "..., which"."""

    MOUNT = "mounts it"
    RESOURCE = "has the only QueueManager resource in that folder"
    OTHER_VERSION = "runs it in the other version"
    FILE_NAME = "is named by the file"
    CHANNELS = "is named by the channels there"
    ONLY = "is the only queue manager in these files"
    PLACEHOLDER = "is a stand-in name for the only queue manager"
    PROPOSED = "is a guess. To correct it, list the files with their qmgr in .clwl-project.yml"


@dataclass(frozen=True, slots=True)
class Owner:
    """The queue managers that run a script.

    Attributes:
        is_guess: nothing confirms the name, so the result must not depend on it.
        hidden: the lines that each does not run, in a file with several ConfigMap items.
    """

    qmgrs: tuple[str, ...]
    evidence: OwnerEvidence
    is_guess: bool = False
    hidden: Mapping[str, Collection[int]] = field(default_factory=dict)


@dataclass
class Owners:
    """Files, and the queue managers that were inferred for them.

    A reading keeps its `error` if there is no single answer.
    """

    readings: list[FileReading]
    inferred: dict[str, Owner] = field(default_factory=dict)
    member_notes: list[str] = field(default_factory=list)
    _trials: dict[str, FileReading] = field(default_factory=dict, repr=False, compare=False)

    def infer(
        self,
        observer: str | None,
        members: Mapping[str, str],
        known: Mapping[str, Owner] = MappingProxyType({}),
    ) -> "Owners":
        """Work out the queue managers of the scripts that name none, and parse those again.

        The evidence is tried in this order: deployment files, uniform cluster settings, `known`,
        and file names. `known` has the owners from another version of the same files. `observer`
        and `members` are the user's --observer and --member. Return self.
        """
        # What the user specified takes precedence over deployment files.
        if not (observer or members):
            self._assign_owners(self._owners_by_mounts())
            self._assign_owners(self._owners_by_resources())
        # This step also collects notes on which shared scripts were applied to which members.
        self.readings, self.member_notes = apply_to_members(self.readings, observer, members)
        self._assign_owners(pick(known, among(self._nameless_scripts(), known)))
        scripts = self._nameless_scripts()
        # A file's name counts only if there are other files to compare it with.
        if scripts and len(self.readings) > 1:
            names = confirmed_names(scripts, self.readings)
            self._assign_owners(
                {source: Owner((qmgr,), OwnerEvidence.FILE_NAME) for source, qmgr in names.items()}
            )
        return self

    def guess(self, other: "Owners | None" = None) -> "Owners":
        """Guess the queue managers of the remaining scripts from weak evidence; return self.

        Their channels' names are an example. A guess is good enough for a review, which compares
        these files with their `other` version, but not for storing a snapshot.
        """
        self._assign_owners(self._owners_by_channels())
        self._assign_owners(self._owners_by_only_name(other or Owners([])))
        guessed_sources = {source for source, owner in self.inferred.items() if owner.is_guess}
        # If the guessed names leave a destination unexplained, one is probably wrong. Undo them
        # all.
        if guessed_sources and self._has_unexplained_names():
            self.inferred = without_keys(self.inferred, guessed_sources)
            self.readings = [
                replace(parse_file(reading.script, reading.source), deployment=reading.deployment)
                if reading.source in guessed_sources
                else reading
                for reading in self.readings
            ]
        return self

    @property
    def notes(self) -> list[str]:
        """Notes for the user on which queue managers were inferred, and from what."""
        inferred = self.inferred
        files = group_by(inferred, lambda file: (inferred[file].qmgrs, inferred[file].evidence))
        from_file_names = []
        notes = []
        for (qmgrs, evidence), sources in files.items():
            if evidence == OwnerEvidence.FILE_NAME:
                from_file_names.append(qmgrs[0])
            else:
                notes.append(
                    f"the MQSC in {first_names(sources)} was applied to {' and '.join(qmgrs)}, "
                    f"{plural(len(qmgrs), 'which', 'each of which')} {evidence.value}"
                )
        if from_file_names:
            notes.append(
                f"queue manager names were taken from file names: {first_names(from_file_names)}. "
                "Use --observer to override"
            )
        return [*self.member_notes, *notes]

    @property
    def nameless(self) -> list[str]:
        """The MQSC files whose queue manager is still unknown."""
        # `error` also covers files that cannot be parsed again, such as DISPLAY output.
        return [
            reading.source for reading in self.readings if reading.error or _is_nameless(reading)
        ]

    def declared_names(self) -> set[str]:
        """Return every queue manager that the files describe or create.

        Names that were only guessed are left out.
        """
        deployed = [reading.deployment.qmgrs for reading in self.readings if reading.deployment]
        return all_qmgrs(self.readings).union(*deployed) - {"", *self.guessed_names()}

    def guessed_names(self) -> set[str]:
        """Return the queue manager names that were guessed for scripts, and are unconfirmed."""
        return {qmgr for owner in self.inferred.values() if owner.is_guess for qmgr in owner.qmgrs}

    def name_from_senders(self, script: FileReading) -> str:
        """Guess a script's queue manager from the scripts that send to it; '' if that is unclear.

        If this script defines a receiver, another may define the sender of the same name. The
        remote queues that use that sender's transmission queue then have the answer as their
        RQMNAME.
        """
        defined = file_objects(script)
        receivers = _names_of_type(defined, "RCVR", "RQSTR")
        if not receivers:
            return ""

        names: set[str] = set()
        for reading in self.readings:
            objects = file_objects(self.trial(reading))
            senders = [end for end in objects if end.kind == "channel" and end.name in receivers]
            xmitqs = _values_of(senders, "XMITQ")
            names |= {
                qmgr
                for definition in objects
                for qmgr in _addressed_qmgrs([definition])
                if _xmitq_to(qmgr, definition) in xmitqs
            }
        # A name that this script defines is an alias or a transmission queue here. Its messages
        # only pass through, so it is not this queue manager's own name.
        return only_name(names - by_name(defined).keys())

    def trial(self, reading: FileReading) -> FileReading:
        """Return a parsed MQSC script whose objects can be inspected even without a queue manager.

        A script whose queue manager is unknown is parsed again under a dummy name.
        """
        if not _is_nameless(reading):
            return reading
        if reading.source not in self._trials:
            self._trials[reading.source] = parse_file(reading.script, reading.source, "%")
        return self._trials[reading.source]

    def _trial_objects(self) -> list[Definition]:
        """Return the objects of all files, including scripts whose queue manager is unknown."""
        return _all_objects(map(self.trial, self.readings))

    def _nameless_scripts(self) -> dict[str, FileReading]:
        """Return each script whose queue manager is unknown, parsed under a dummy name, by file."""
        return {
            reading.source: self.trial(reading)
            for reading in self.readings
            if _is_nameless(reading)
        }

    def _assign_owners(self, owners: Mapping[str, Owner]) -> None:
        readings = []
        for original in self.readings:
            # A file without an inferred owner stays as it is. Any other gives one reading per
            # owner.
            owner = owners.get(original.source)
            if not owner:
                readings.append(original)
                continue
            for qmgr in owner.qmgrs:
                # Blank out the ConfigMap items that this queue manager does not run.
                hidden = owner.hidden.get(qmgr, ())
                lines = (
                    "" if at in hidden else line
                    for at, line in enumerate(original.script.split("\n"))
                )
                reading = parse_file("\n".join(lines), original.source, qmgr)
                readings.append(replace(reading, deployment=original.deployment))
        self.readings = readings
        self.inferred |= owners

    def _owners_by_mounts(self) -> dict[str, Owner]:
        mounts: list[tuple[str, Mount]] = []
        items: list[Item] = []
        for reading in self.readings:
            if reading.deployment:
                mounts += [(reading.source, mount) for mount in reading.deployment.mounts]
                items += reading.deployment.items
        if not mounts:
            return {}

        scripts = self._nameless_scripts().items()
        return without_nulls(
            {source: _owner_by_mounts(script, mounts, items) for source, script in scripts}
        )

    def _owners_by_resources(self) -> dict[str, Owner]:
        """Assign a folder's scripts to the only Kubernetes QueueManager resource in that folder.

        This is for scripts that no resource is known to mount. The scripts of a folder are assigned
        together, and only if `_could_belong_to` finds no sign that they are for another queue
        manager. Return the owners by file.
        """
        qmgrs_by_folder = self._resources_by_folder()
        if not qmgrs_by_folder:  # Parsing the scripts again would be wasted work.
            return {}
        # Scripts that may belong to a uniform cluster are left for `apply_to_members`. They are in
        # a folder with an AutoCluster stanza, or use a variable while some file has that stanza.
        uniform_folders = {
            PurePath(reading.source).parent
            for reading in self.readings
            if reading.ini and reading.ini.cluster
        }
        by_folder: dict[PurePath, dict[str, FileReading]] = {}
        for file, script in self._nameless_scripts().items():
            folder = PurePath(file).parent
            if not (
                folder in uniform_folders or (uniform_folders and INSERT.search(script.script))
            ):
                by_folder.setdefault(folder, {})[file] = script

        owners: dict[str, Owner] = {}
        for folder, (name, *other_names) in qmgrs_by_folder.items():
            is_only_resource = name and not other_names
            folder_scripts = by_folder.get(folder, {})
            if is_only_resource and self._could_belong_to(folder_scripts, name):
                owners |= dict.fromkeys(folder_scripts, Owner((name,), OwnerEvidence.RESOURCE))
        return owners

    def _resources_by_folder(self) -> dict[PurePath, set[str]]:
        """Return the names of each folder's QueueManager resources; '' for an unreadable name."""
        qmgrs_by_folder: dict[PurePath, set[str]] = {}
        for reading in self.readings:
            if reading.deployment and reading.deployment.resources:
                folder = PurePath(reading.source).parent
                qmgrs_by_folder.setdefault(folder, set()).update(reading.deployment.resources)
        return qmgrs_by_folder

    def _owners_by_channels(self) -> dict[str, Owner]:
        scripts = self._nameless_scripts()
        declared = self.declared_names()
        # If the files declare only one queue manager and the scripts fit it, that is more certain
        # than a naming convention. Leave them for `_owners_by_only_name`.
        if len(declared) == 1 and self._could_belong_to(scripts, *declared):
            return {}

        # A name is confirmed, and not a guess, if a file declares it or an object sends to it.
        confirmed = declared | _addressed_qmgrs(self._trial_objects())
        suggested = group_by(scripts, lambda file: name_in_channels(file_objects(scripts[file])))
        owners: dict[str, Owner] = {}
        for name, files in suggested.items():
            # All scripts that suggest this name must be able to share one queue manager.
            if name and self._could_belong_to(only_keys(scripts, files), name, by_path=False):
                owner = Owner((name,), OwnerEvidence.CHANNELS, is_guess=name not in confirmed)
                owners |= dict.fromkeys(files, owner)
        return owners

    def _owners_by_only_name(self, other: "Owners") -> dict[str, Owner]:
        """Assign all remaining scripts to one queue manager, if the files suggest only one.

        If neither these files nor the `other` version name any queue manager, a stand-in name is
        used. Return {} if the scripts may be for several queue managers.
        """
        scripts = self._nameless_scripts()
        guessed = self.guessed_names()
        names = (self.declared_names() | guessed) or other.declared_names()
        # A resource whose name could not be read has the name '', and counts as a queue manager.
        resources = set[str]().union(*self._resources_by_folder().values())
        if len(names) > 1 or len(resources) > 1 or not scripts:
            return {}
        if not names:
            return self._owners_by_stand_in(scripts, other)

        (name,) = names
        # A guessed name comes from one script's channels, which show nothing about the scripts
        # without channels. Those must then look like parts of a whole, as 20-queues.mqsc does.
        is_likely = are_named_by_subject(scripts) or not guessed
        if not (is_likely and self._could_belong_to(scripts, name)):
            return {}
        return dict.fromkeys(scripts, Owner((name,), OwnerEvidence.ONLY, is_guess=bool(guessed)))

    def _owners_by_stand_in(
        self, scripts: Mapping[str, FileReading], other: "Owners"
    ) -> dict[str, Owner]:
        """Assign scripts to one made-up queue manager, because no file names any.

        Several scripts are assigned only if they look like parts of one configuration, as
        queues.mqsc and channels.mqsc do. `other` is the other version of the same files.
        """
        are_parts = are_named_by_subject(scripts)
        if len(scripts) > 1 and not (are_parts and self._could_belong_to(scripts, PLACEHOLDER)):
            return {}
        # Reuse the other version's guess, so that both versions can be compared. Otherwise use the
        # file's name if it looks like a queue manager's, as QM1.mqsc does.
        stem = PurePath(min(scripts)).stem
        is_stem_a_name = stem.isupper() and is_qmgr_name(stem) and not are_parts
        name = min(other.guessed_names(), default=stem if is_stem_a_name else PLACEHOLDER)
        return dict.fromkeys(scripts, Owner((name,), OwnerEvidence.PLACEHOLDER, is_guess=True))

    def _could_belong_to(
        self, scripts: Mapping[str, FileReading], name: str, *, by_path: bool = True
    ) -> bool:
        """Return whether all the scripts could plausibly be for the queue manager `name`.

        They cannot be if they send to that queue manager, or if two files must be for different
        queue managers (see `are_peers`). With `by_path`, they also cannot be if a script's path
        suggests another queue manager.
        """
        # A queue manager does not send to itself through a transmission queue.
        objects = _all_objects(scripts.values())
        via_xmitq = with_attribute(objects, "XMITQ")
        if name in _addressed_qmgrs(via_xmitq) or name in by_name(filter(_is_xmitq, objects)):
            return False
        if by_path:
            addressed = _addressed_qmgrs(self._trial_objects())
            if any(other_qmgr_in(source, name, addressed) for source in scripts):
                return False
        # Compare the scripts with each other, and with the files that are already for `name`. Two
        # of the latter are not compared, because their queue manager is not in question.
        existing = [reading for reading in self.readings if name in reading.qmgrs]
        pairs = combinations([*scripts.values(), *existing], 2)
        return not any(
            are_peers(first, second) for first, second in pairs if first.source in scripts
        )

    def _has_unexplained_names(self) -> bool:
        """Return whether a script sends to a queue manager that the files do not account for.

        That suggests that a guessed name is wrong. A destination (RQMNAME or DESTQMGR) is explained
        if a file is for that queue manager, if it is a queue manager alias, or if its messages
        leave for a queue manager outside these files.
        """
        objects = [
            (state.qmgr, definition)
            for state in all_states(self.readings)
            for definition in state.objects.values()
        ]
        known = {qmgr for qmgr, _ in objects}
        # A QREMOTE without an RNAME is a queue manager alias.
        remote_queues = with_subtype(_all_objects(self.readings), "QREMOTE")
        known |= {queue.name for queue in remote_queues if not queue.attributes.get("RNAME")}
        # An XMITQ leads out of these files, unless they define the receiver of its channel.
        receivers = _names_of_type(_all_objects(self.readings), "RCVR", "RQSTR")
        outbound_xmitqs = {(qmgr, queue.name) for qmgr, queue in objects if _is_xmitq(queue)}
        outbound_xmitqs -= {
            (qmgr, sender.attributes.get("XMITQ"))
            for qmgr, sender in objects
            if sender.name in receivers
        }
        return any(
            name not in known and (qmgr, _xmitq_to(name, definition)) not in outbound_xmitqs
            for qmgr, definition in objects
            for name in _addressed_qmgrs([definition])
        )


def _is_xmitq(definition: Definition) -> bool:
    return definition.attributes.get("USAGE") == "XMITQ"


def _xmitq_to(destination: str, definition: Definition) -> str:
    """Return a definition's XMITQ. Without one, MQ uses the queue named after the destination."""
    return definition.attributes.get("XMITQ") or destination


def _owner_by_mounts(
    script: FileReading, mounts: Sequence[tuple[str, Mount]], items: Sequence[Item]
) -> Owner | None:
    """Return the queue managers that mount a script or parts of it; None if that is unclear.

    Each of the `mounts` comes with the file that declares it. `items` are those of all ConfigMaps.
    """
    path = PurePath(os.path.normpath(script.source))
    # A Compose volume mounts the file itself, or its folder.
    qmgrs = [mount.qmgr for _, mount in mounts if mount.item in (str(path), str(path.parent))]
    # Kubernetes mounts ConfigMap items. An item is a whole file, or a range of its lines.
    own_items = [item for item in items if PurePath(os.path.normpath(item.file)) == path]
    for item in own_items:
        if item.lines is None:
            qmgrs += _item_users(item, mounts)
    # Items without an MQSC command, such as an ini file, are left out.
    lines = script.script.split("\n")
    users_by_part = {
        item.lines: _item_users(item, mounts)
        for item in own_items
        if item.lines and _STATEMENT.search("\n".join(lines[item.lines.start : item.lines.stop]))
    }
    distinct = tuple(dict.fromkeys(chain(qmgrs, *users_by_part.values())))
    if len(distinct) <= 1:  # A single user runs the whole file.
        return Owner(distinct, OwnerEvidence.MOUNT) if distinct else None
    if not all(users_by_part.values()):  # A part that nobody mounts could be for any of them.
        return None
    hidden = {
        qmgr: {line for part, users in users_by_part.items() if qmgr not in users for line in part}
        for qmgr in distinct
    }
    return Owner(distinct, OwnerEvidence.MOUNT, hidden=hidden)


def _item_users(item: Item, mounts: Sequence[tuple[str, Mount]]) -> list[str]:
    """Return the queue managers that mount a ConfigMap's item.

    Several samples in one repository can each have a ConfigMap of the same name. Therefore only the
    mounts count whose files share the deepest folder with the item's file.
    """
    users_by_depth: dict[int, list[str]] = {}
    for mounting_file, mount in mounts:
        if (mount.config_map, mount.item) == (item.config_map, item.key):
            shared_folder = os.path.commonpath([f"/{mounting_file}", f"/{item.file}"])
            depth = len(PurePath(shared_folder).parts)
            users_by_depth.setdefault(depth, []).append(mount.qmgr)
    return users_by_depth.get(max(users_by_depth, default=0), [])


def _is_nameless(reading: FileReading) -> bool:
    # A reading has an `error` if it needs a queue manager and names none. A script with only client
    # channels, listeners and CHLAUTH rules has no error. Instead, its commands are counted as
    # skipped (`needless`), and it has no queue manager's state.
    is_open = reading.error or (reading.needless and not reading.states)
    return bool(is_open and reading.script) and not reading.is_named


def are_named_by_subject(files: Iterable[str]) -> bool:
    """Return whether MQSC files share a folder and are named by content, as 20-queues.mqsc is.

    Such names suggest the scripts of one queue manager, and not one script for each.
    """
    paths = [*map(PurePath, files)]
    words = chain(*map(file_name_words, paths))
    return len({path.parent for path in paths}) == 1 and all(map(_SUBJECT.fullmatch, words))


def other_qmgr_in(file: str, name: str, others: Collection[str] = ()) -> str:
    """Return a word in a file's path that suggests a queue manager other than `name`, or ''.

    For example, qm2/queues.mqsc suggests QM2. Only the file's name and its folder's name count, and
    nothing is returned if they mention `name`. `others` are known names of queue managers.
    """
    path = PurePath(file)
    normalized = re.sub(r"[\W_]", "", name).upper()
    words = [*file_name_words(path), *file_name_words(PurePath(path.parent.name))]
    if normalized in (*words, "".join(file_name_words(path))):
        return ""
    stem = path.name.partition(".")[0]
    # A name such as GW.mqsc suggests a queue manager, but QUEUES.mqsc does not.
    if stem.isupper() and stem.isalnum() and not _SUBJECT.fullmatch(stem):
        return stem
    # `_LIKE_QMGR` matches words such as QM2 and MQ01, but not the general terms QM and QMGR.
    return next((word for word in words if word in others or _LIKE_QMGR.fullmatch(word)), "")


def are_peers(one: FileReading, other: FileReading) -> bool:
    """Return whether two MQSC files must be for different queue managers.

    They are if they define opposite ends of a channel, or different CLUSRCVRs in one cluster.
    """
    type_by_name = {}
    receiver_by_cluster = {}
    for channel in definitions_of(one.states, "channel"):
        # One queue manager may have both ends of a client channel.
        if channel.subtype not in ("SVRCONN", "CLNTCONN"):
            type_by_name[channel.name] = channel.subtype
        if channel.subtype == "CLUSRCVR":
            receiver_by_cluster[channel.attributes.get("CLUSTER")] = channel.name

    for channel in definitions_of(other.states, "channel"):
        # The two ends of a channel have the same name and different types.
        is_opposite_end = type_by_name.get(channel.name, channel.subtype) != channel.subtype
        receiver = receiver_by_cluster.get(channel.attributes.get("CLUSTER"), channel.name)
        is_second_receiver = channel.subtype == "CLUSRCVR" and receiver != channel.name
        if is_opposite_end or is_second_receiver:
            return True
    return False


def defined_in(reading: FileReading) -> dict[tuple[str, str], Mapping[str, str]]:
    """Return the attributes of the non-SYSTEM objects that a file DEFINEs, by kind and name."""
    # An `implied` object is only altered by the file, and a `shown` one is from DISPLAY output.
    return {
        (definition.kind, definition.name): definition.attributes
        for definition in file_objects(reading)
        if not (definition.kind == "qmgr" or definition.implied or definition.shown)
        and not definition.name.startswith("SYSTEM.")
    }


def observer_notes(readings: Sequence[FileReading], observer: str | None) -> list[str]:
    """Return a warning if --observer names one queue manager but the scripts seem for several."""
    # An observer such as {stem} already gives each file its own queue manager.
    if not observer or "{" in observer:
        return []
    unnamed_scripts = {
        reading.source: reading for reading in readings if reading.script and not reading.is_named
    }
    names = confirmed_names(unnamed_scripts, readings)
    qmgrs = [*dict.fromkeys(names.values())]
    note = (
        f"all scripts were applied to {observer}, but they seem to be for {first_names(qmgrs)}. "
        "To take the names from the files, use --observer '{stem}'"
    )
    return [note] if len(qmgrs) > 1 else []
