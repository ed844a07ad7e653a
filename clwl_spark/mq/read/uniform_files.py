"""Apply the files of a uniform cluster to its members.

A script or ini file belongs to one member if its path has that member's name. Every other script
that names no queue manager is applied to all members. An insert is a variable such as +QMNAME+.
"""

import math
import os
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import PurePath
from typing import Final

from clwl_spark.errors import IngestError
from clwl_spark.mq.read.deployments import (
    AUTOCL,
    CONNAME,
    INSERT,
    QMNAME,
    Ini,
    UniformMember,
    channel_type,
    parse_channel_command,
)
from clwl_spark.mq.read.mqsc import Command
from clwl_spark.mq.read.records import (
    UNIFORM,
    Definition,
    FileState,
    ScriptCommand,
    all_definitions,
    of_type,
)
from clwl_spark.mq.read.scan import scan_events
from clwl_spark.mq.read.texts import FileReading, all_qmgrs, all_states, expand_observer, parse_file
from clwl_spark.mq.text.lists import other_than

_OWN_INI: Final = "qm.ini"
_REPOSITORIES: Final = 2
_CLUSTER: Final = re.compile(r"\bCLUSTER\s*\(\s*(?:'([\w./%]+)'|([\w./%]+))\s*\)", re.IGNORECASE)
_CHANNEL_PREFIX: Final = re.compile(rf"([\w/%][\w./%]*)[._]\+{QMNAME}\+")


@dataclass
class _File:
    """A file that a uniform cluster may use.

    Attributes:
        path: below the folder that all files share, so that the folder's name matches no member.
        owner: the member that it belongs to; '' = all members.
    """

    reading: FileReading
    path: str
    owner: str = ""

    @property
    def ini(self) -> Ini:
        return self.reading.ini or Ini()

    @cached_property
    def commands(self) -> list[ScriptCommand]:
        return of_type(scan_events(self.reading.script), ScriptCommand)

    @cached_property
    def channels(self) -> list[Command]:
        return [
            command for command in map(parse_channel_command, self.commands) if command is not None
        ]

    @cached_property
    def inserts(self) -> set[str]:
        return {
            variable.upper()
            for command in self.commands
            for variable in INSERT.findall(command.text)
        }

    @cached_property
    def role(self) -> str:
        """Which member-specific setting the file has: "CONNAME", a verb such as "DEFINE", or ''.

        It is CONNAME if the file sets that ini variable, and else the verb of its CLUSRCVR command.
        Files with the same role and similar paths are taken to be for different members.
        """
        if CONNAME in self.ini.variables:
            return CONNAME
        return next(
            (command.verb for command in self.channels if channel_type(command) == "CLUSRCVR"), ""
        )


@dataclass
class _Cluster:
    """The files and members of one ingest, and what was assumed about them.

    `given` has the members that the user named with --member, each with its CONNAME or ''.
    """

    files: list[_File]
    given: Mapping[str, str]
    members: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    @property
    def scripts(self) -> list[_File]:
        """The files whose MQSC can be parsed again."""
        return [file for file in self.files if file.reading.script]

    @property
    def inis(self) -> list[_File]:
        """The files with an AutoCluster or Variables stanza. A ConfigMap can be a script too."""
        return [file for file in self.files if file.reading.ini]

    @property
    def shared_scripts(self) -> list[_File]:
        """The scripts that all members run. There are none unless a member is known."""
        return [file for file in self.scripts if not file.owner and self.members]

    @property
    def names(self) -> list[str]:
        """The clusters in all AutoCluster stanzas, sorted."""
        return sorted({file.ini.cluster for file in self.files} - {""})

    @property
    def repositories(self) -> list[str]:
        return [name for file in self.inis for name in file.ini.repositories]

    def inis_of(self, owner: str) -> list[_File]:
        return [file for file in self.inis if file.owner == owner]

    def is_run_by_member(self, file: _File) -> bool:
        is_shared = not file.owner and bool(self.members)
        return bool(file.reading.script) and (is_shared or file.owner in self.members)


def read_for_members(
    readings: Sequence[FileReading], observer: str | None, members: Mapping[str, str]
) -> tuple[list[FileReading], list[str]]:
    """Return the readings with each script parsed once per member that runs it, and the notes.

    `observer` and `members` are the user's --observer and --member.
    """
    paths = [PurePath(reading.source).as_posix() for reading in readings]
    common_folder_length = os.path.commonprefix(paths).rfind("/") + 1  # noqa: RUF071  (cut at a slash)
    cluster = _Cluster(
        [
            _File(reading, path[common_folder_length:])
            for reading, path in zip(readings, paths, strict=True)
        ],
        members,
    )
    _assign_members(cluster, observer)
    shared = cluster.shared_scripts
    clusters = cluster.names
    common = [*shared, *(file for file in cluster.files if file.ini.cluster and not file.owner)]
    if len(clusters) > 1 and common:
        raise IngestError(
            f"cannot determine which uniform cluster {common[0].reading.source} belongs to, "
            f"because the files describe several ({', '.join(clusters)}). Run `clwl ingest` once "
            "per cluster, with the same --snapshot"
        )
    cluster.notes += [
        f"the shared script {file.reading.source} was applied to {', '.join(cluster.members)}; add "
        "others with --member"
        for file in shared
    ]

    applied: list[FileReading] = []
    implied_alters: list[FileReading] = []
    non_scripts = [file.reading for file in cluster.files if not file.reading.script]
    for name in cluster.members:
        scripts = [*shared, *(file for file in cluster.scripts if file.owner == name)]
        member, source = _build_member(cluster, name, scripts)
        own = _read_as_member(member, scripts)
        # A shared script's errors and counts are reported only for its first member.
        seen = {reading.source for reading in applied}
        applied += [
            replace(each, rejects=(), needless={}, actions={}) if each.source in seen else each
            for each in own
        ]
        implied_alters += _auto_cluster_reading(member, source, [*own, *non_scripts])

    unchanged = [file.reading for file in cluster.files if not cluster.is_run_by_member(file)]
    ordered = _in_run_order([*applied, *unchanged], cluster)
    return [*ordered, *implied_alters], [*dict.fromkeys(cluster.notes)]


def _in_run_order(readings: Sequence[FileReading], cluster: _Cluster) -> list[FileReading]:
    """Sort readings in the order of their files, but with shared scripts before members' own.

    A member's own script may alter what the shared ones define.
    """
    position = {file.reading.source: float(at) for at, file in enumerate(cluster.files)}
    own_positions = [position[file.reading.source] for file in cluster.scripts if file.owner]
    # A shared script that comes too late moves to just before the first member's own script.
    before_first_own = min(own_positions, default=math.inf) - 0.5
    for file in cluster.shared_scripts:
        source = file.reading.source
        position[source] = min(position[source], before_first_own)
    return sorted(readings, key=lambda reading: position[reading.source])


def _assign_members(cluster: _Cluster, observer: str | None) -> None:
    """Work out a uniform cluster's members, and which of them each file belongs to, in place.

    `observer` is the user's --observer. If it is given, it has already named the scripts' queue
    managers, so only the paths of ini files suggest further members.
    """
    files = [file for file in cluster.files if file.reading.ini or file.reading.script]
    names = [*cluster.given, *cluster.repositories, *_folders_of_qm_ini(cluster)]
    names = [*names, *_names_like(files if observer is None else cluster.inis, names)]
    _assign_scripts(cluster, names)

    # An ini file without MQSC belongs to the queue manager in its path, or else to an observer
    # that is the same for all files, because it has neither {folder} nor {stem}.
    qmgrs = [*names, *all_qmgrs(file.reading for file in cluster.files)]
    fixed_observer = observer if observer and expand_observer(observer, "") == observer else ""
    for file in cluster.inis:
        if not file.reading.script:
            file.owner = _qmgr_in_path(file.path, qmgrs) or fixed_observer
    # The owner of an ini file is a member too. So is the owner of a script with a variable, because
    # only members get values. +QMNAME+ is the exception: any queue manager can fill it in.
    further_members = (file.owner for file in files if file.reading.ini or file.inserts - {QMNAME})
    cluster.members = other_than(dict.fromkeys([*names, *further_members]), "")


def _assign_scripts(cluster: _Cluster, members: Sequence[str]) -> None:
    """Set each script's owner: the queue manager it was parsed for, or the member in its path.

    A script with neither has the owner '', so that all members run it.
    """
    # The members are certain if the user named them, or if they have their own ini files.
    are_members_certain = bool(cluster.given) or any(
        _qmgr_in_path(file.path, members) for file in cluster.inis
    )
    for file in cluster.scripts:
        read_for = file.reading.qmgrs[0] if file.reading.qmgrs else ""
        # `--observer {folder}` can name a shared script after a folder, such as "common". Ignore a
        # name that is certainly no member's, if the script has variables and names nobody itself.
        is_outsider = are_members_certain and read_for not in members
        is_misnamed = is_outsider and file.inserts and not file.reading.is_named
        if read_for and not is_misnamed:
            file.owner = read_for
        else:
            file.owner = _qmgr_in_path(file.path, members)


def _name_pattern(name: str) -> re.Pattern[str]:
    # MQ names a queue manager's folder with ! for each dot, and & for each slash.
    word = re.escape(name).replace(r"\.", "[.!]").replace("/", "[/&]")
    return re.compile(rf"(?<![A-Za-z0-9]){word}(?![A-Za-z0-9])", re.IGNORECASE)


def _qmgr_in_path(path: str, names: Collection[str]) -> str:
    """Return the queue manager whose name is a word of the path; the last and longest wins."""
    stem = path.removesuffix(PurePath(path).suffix)
    occurrences = [
        (match.end(), len(name), match[0] == name, name)  # Of equals, the one in the same case.
        for name in names
        for match in _name_pattern(name).finditer(stem)
    ]
    return max(occurrences)[-1] if occurrences else ""


def _folders_of_qm_ini(cluster: _Cluster) -> list[str]:
    """Infer members from paths such as QM3/qm.ini, where the folder is the queue manager's.

    A folder counts only if another qm.ini has the same cluster. Paths that name a full repository
    are skipped, because those members are already known.
    """
    qm_inis = [
        file
        for file in cluster.inis
        if PurePath(file.path).name.lower() == _OWN_INI and "/" in file.path
    ]
    per_cluster = Counter(file.ini.cluster for file in qm_inis)
    return [
        PurePath(file.path).parent.name.replace("!", ".").replace("&", "/")
        for file in qm_inis
        if per_cluster[file.ini.cluster] > 1 and not _qmgr_in_path(file.path, cluster.repositories)
    ]


def _names_like(files: Sequence[_File], names: Sequence[str]) -> Iterator[str]:
    """Yield the names of further members, by analogy with the paths of known members' files.

    If QM1 has qm1.ini, then qm3.ini suggests a member QM3. Both files must have the same `role`.
    """
    owners = [
        (file, _qmgr_in_path(file.path, names))
        for file in files
        if file.role and not file.reading.is_named
    ]
    unowned = [file for file, owner in owners if not owner]
    for file in unowned:
        for model, owner in owners:
            is_comparable = owner and model.role == file.role
            if is_comparable and (name := _name_by_analogy(file.path, model.path, owner)):
                yield name
                break


def _name_by_analogy(path: str, model_path: str, model_owner: str) -> str:
    """Return the queue manager in `path`, if it differs from `model_path` only in that name.

    For example, if QM1 owns "qm1/qm1.ini", then "qm3/qm3.ini" gives QM3. Otherwise return ''.
    """
    first, *rest = map(re.escape, _name_pattern(model_owner).split(model_path))
    match = re.fullmatch(first + r"([\w.%]+)" + r"\1".join(rest), path)
    if not match:
        return ""
    # If the model's path has QM1 as qm1, then qm3 stands for QM3 too.
    path_changes_case = model_owner.isupper() and model_owner not in model_path
    return match[1].upper() if path_changes_case else match[1]


def _build_member(
    cluster: _Cluster, name: str, scripts: Sequence[_File]
) -> tuple[UniformMember, _File | None]:
    """Collect one member's variables and full repositories from the ini files.

    Also return the file to which the member's implied ALTER QMGR is attributed: the one with the
    AutoCluster stanza, or else its first script.
    """
    candidates = [*cluster.inis_of(name), *cluster.inis_of("")]
    # Failing that, it uses another member's, if all of them are in one cluster.
    if len(cluster.names) == 1:
        candidates += cluster.inis
    stanza_file = next((file for file in candidates if file.ini.cluster), None)
    inserts = {variable for script in scripts for variable in script.inserts}
    if stanza_file:
        ini = stanza_file.ini
    elif AUTOCL in inserts:  # A script needs the cluster's name, but no file has it.
        ini = _assume_auto_cluster(cluster)
    else:
        ini = Ini()

    own_inis = cluster.inis_of(name)
    variables: dict[str, str] = {}
    for file in (*cluster.inis_of(""), *own_inis):
        variables.update(file.ini.variables)
    if ini.cluster:
        variables[AUTOCL] = ini.cluster
    # CONNAME differs for each member, so a shared file's value must not be used.
    connames = [
        cluster.given.get(name),
        *(file.ini.variables.get(CONNAME) for file in own_inis),
        ini.repositories.get(name),
    ]
    variables[CONNAME] = next(filter(None, connames), "")
    if not variables[CONNAME] and CONNAME in inserts:
        cluster.notes.append(
            f"+{CONNAME}+ has no value on {name} and is left blank, which does not affect routing. "
            f"Set it in a Variables stanza, or with --member '{name}=host(1414)'"
        )
    source = stanza_file or next(iter(scripts), None)
    return UniformMember(name, variables, ini.repositories), source


def _assume_auto_cluster(cluster: _Cluster) -> Ini:
    """Derive the AutoCluster stanza from the scripts and `--member`, where no file has one.

    The scripts must name exactly one cluster. The first two members that the user listed are taken
    to be its full repositories. The result is empty if either is missing.
    """
    stated = {
        quoted or unquoted.upper()
        for file in cluster.files
        for command in file.commands
        for quoted, unquoted in _CLUSTER.findall(command.text)
    }
    # Otherwise a channel's template can show it, such as UNI in UNI.+QMNAME+.
    channels = (command.name for file in cluster.files for command in file.channels)
    names = stated or {match[1] for match in map(_CHANNEL_PREFIX.fullmatch, channels) if match}
    if len(names) != 1 or not cluster.given:
        return Ini()
    first_members = list(cluster.given.items())[:_REPOSITORIES]
    ini = Ini(names.pop(), dict(first_members))
    cluster.notes.append(
        f"no file has an AutoCluster stanza, so the cluster is assumed to be {ini.cluster}, with "
        f"full repositories on {' and '.join(ini.repositories)}. Add qm.ini if that is wrong"
    )
    return ini


def _read_as_member(member: UniformMember, scripts: Sequence[_File]) -> list[FileReading]:
    # A CLUSSDR that any of the scripts defines replaces the automatic one.
    senders = frozenset(
        command.name
        for script in scripts
        for command in script.channels
        if (command.verb, channel_type(command)) == ("DEFINE", "CLUSSDR")
    )
    member = replace(member, senders=senders)
    return [
        parse_file(script.reading.script, script.reading.source, member.name, member)
        for script in scripts
    ]


def _auto_cluster_reading(
    member: UniformMember, source: _File | None, readings: Sequence[FileReading]
) -> list[FileReading]:
    """Build the ALTER QMGR that an AutoCluster stanza implies for a member, as a parsed file.

    It records the uniform cluster. It also sets REPOS if the member is a full repository, and no
    file sets REPOS or REPOSNL. The result is a list of one reading. It is empty if the member has
    no such cluster, or has no objects apart from DISPLAY output.

    `source` is the file that the command is attributed to. `readings` are the files that may have
    the member's objects.
    """
    objects = all_definitions(state for state in all_states(readings) if state.qmgr == member.name)
    cluster = member.variables.get(AUTOCL)
    is_only_displayed = all(definition.shown for definition in objects)
    if source is None or not cluster or is_only_displayed:
        return []
    # `UNIFORM` is not an MQ attribute. It is the keyword under which clwl stores the cluster.
    attributes = {UNIFORM: cluster}
    states_repos = any(
        each.attributes.get("REPOS") or each.attributes.get("REPOSNL") for each in objects
    )
    if member.name in member.repositories and not states_repos:
        attributes["REPOS"] = cluster
    state = FileState(member.name, source.reading.source)
    definition = Definition("qmgr", "", member.name, attributes, source.ini.line)
    state.objects["qmgr", member.name] = definition
    return [FileReading(state.source, (state,), ())]
