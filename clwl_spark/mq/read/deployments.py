"""Deployment files, qm.ini, and the variables that they insert into MQSC.

A deployment file creates queue managers and gives MQSC to each. The AutoCluster and Variables
stanzas of qm.ini, in their own file or inside YAML, set inserts such as +QMNAME+.

Source: IBM MQ, "API reference for QueueManager (mq.ibm.com/v1beta1)".
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import PurePath
from typing import Any, Final, NamedTuple

from clwl_spark.mq.read import values
from clwl_spark.mq.read.keywords import MQ_SYNTAX
from clwl_spark.mq.read.mqsc import Command, changes_definitions, parse_command
from clwl_spark.mq.read.records import (
    Definition,
    Event,
    FileState,
    Reject,
    ScriptCommand,
    StatementError,
    with_subtype,
)
from clwl_spark.mq.syntax import addresses_without_default_port
from clwl_spark.mq.text.cleaning import clean
from clwl_spark.mq.text.parsers import YamlError, load_yaml
from clwl_spark.mq.vocabulary import CHANNEL_NAME_LENGTH

QMGR_NAME: Final = re.compile(r"[A-Za-z0-9._%]{1,48}")
"""A queue manager's name without slashes, which could be a path."""
_SIGNS: Final = ("QueueManager", "ConfigMap", "configMapGenerator", "MQ_QMGR_NAME")
_COMMANDS: Final = ("crtmqm", "strmqm", "runmqsc")
_RELEVANT: Final = re.compile(
    r"""(?m)^(?:kind: *["']?(?:QueueManager|ConfigMap)\b|configMapGenerator:|services:)"""
)
_RESOURCE: Final = re.compile(r"""(?m)^kind: *["']?QueueManager\b""")
_CREATED: Final = re.compile(
    rf"""(?m)(?:MQ_QMGR_NAME["']?(?:\s+value)?[ \t]*[=: ][ \t]*
    |\b(?:crtmqm|strmqm|runmqsc)[ \t]+(?:-[^\n|;&<>]*[ \t])?)
    ["']?(?=\w*[A-Z0-9]|qm)({QMGR_NAME.pattern})["']?[ \t]*(?:$|[-<>|;&,\\\#])""",
    re.VERBOSE,
)


class Mount(NamedTuple):
    """A queue manager runs an item of a ConfigMap or, without a ConfigMap, a file or folder."""

    qmgr: str
    config_map: str
    item: str


class Item(NamedTuple):
    """An item of a ConfigMap: the lines of a file, counted from 0, or all of it."""

    config_map: str
    key: str
    file: str
    lines: range | None = None


@dataclass(slots=True)
class Deployment:
    """The contents of a Kubernetes, Kustomize, Compose or shell file.

    Attributes:
        resources: the name in each QueueManager resource; '' if it is a template variable.
        names: the queue managers that it creates or runs commands on in other ways.
    """

    resources: list[str] = field(default_factory=list)
    names: list[str] = field(default_factory=list)
    mounts: list[Mount] = field(default_factory=list)
    items: list[Item] = field(default_factory=list)

    @property
    def qmgrs(self) -> set[str]:
        return {*self.resources, *self.names} - {""}


def is_qmgr_name(name: str) -> bool:
    # MQ allows a slash, but the pattern does not, so check it as if it were a dot.
    return QMGR_NAME.fullmatch(name.replace("/", ".")) is not None


def is_documentation(name: str) -> bool:
    path = PurePath(name.lower())
    return path.suffix in (".md", ".markdown", ".rst", ".adoc", ".html") or path.stem == "readme"


def read_deployment(text: str, source: str) -> Deployment | None:
    """Return the queue managers and MQSC mounts in a Kubernetes, Compose or shell file, or None."""
    # Most files mention none of the words of a deployment, and are not parsed further.
    if is_documentation(source) or not any(word in text for word in (*_SIGNS, *_COMMANDS)):
        return None
    text = text.replace("\r", "")
    # Names come from text such as `crtmqm QM1` or `MQ_QMGR_NAME=QM1`.
    deployment = Deployment(names=_CREATED.findall(text))
    if any(sign in text for sign in _SIGNS):
        _add_yaml(deployment, text, source)
    return deployment if deployment != Deployment() else None


def _add_yaml(deployment: Deployment, text: str, source: str) -> None:
    """Add the queue managers, mounts and ConfigMap items in a YAML file to a deployment.

    A document is skipped from its first error on, because it is only evidence of who runs a script.
    """
    first_line = 0
    for document in re.split(r"(?m)^(?=---)", text):
        resources_before = len(deployment.resources)
        if _RELEVANT.search(document):
            # A template is often not valid YAML, and any value can have an unexpected type.
            with suppress(YamlError, AttributeError, LookupError, TypeError):
                node, data = load_yaml(document, as_text=True)
                _add_document(deployment, node, data, source, first_line)
        # A QueueManager resource whose name could not be read still counts, with a blank name.
        if _RESOURCE.search(document) and len(deployment.resources) == resources_before:
            deployment.resources.append("")
        first_line += document.count("\n")


def _add_document(deployment: Deployment, node: Any, data: Any, source: str, line: int) -> None:  # noqa: ANN401
    """Add the queue managers, mounts and ConfigMap items of a YAML document to a deployment.

    The document can be a QueueManager resource, a ConfigMap, a kustomization or a Compose file.
    `node` is its YAML node, which has line numbers, and `data` is its value. `line` is the number
    of lines before it in the file `source`.
    """
    if data.get("kind") == "QueueManager":
        _add_resource(deployment, data)
    elif data.get("kind") == "ConfigMap":
        name = data["metadata"]["name"]
        for entries in (value for key, value in node.value if key.value == "data"):
            for key, value in entries.value:
                # A block scalar ends at column 0 of the next line, which is not part of it.
                end = value.end_mark.line + (value.end_mark.column > 0)
                lines = range(line + key.start_mark.line, line + end)
                deployment.items.append(Item(name, key.value, source, lines))
    for generator in data.get("configMapGenerator") or ():
        # An entry is either "path/queues.mqsc" or "key.mqsc=path/queues.mqsc".
        for key_and_file in generator.get("files") or ():
            key, _, file = key_and_file.rpartition("=")
            path = _resolved_path(file, source)
            deployment.items.append(Item(generator["name"], key or PurePath(file).name, path))
    for service in (data.get("services") or {}).values():
        for qmgr, host_path in _mqsc_volumes(service):
            deployment.mounts.append(Mount(qmgr, "", _resolved_path(host_path, source)))


def _resolved_path(relative: str, source: str) -> str:
    return os.path.normpath(PurePath(source).parent / relative)


def _add_resource(deployment: Deployment, resource: Mapping[str, Any]) -> None:
    spec = resource["spec"]
    settings = spec.get("queueManager") or {}
    # The operator's default is the resource's name, without characters that MQ does not allow.
    # A resource without a license is a patch, and the name can be in its base.
    default = resource["metadata"]["name"].replace("-", "") if "license" in spec else ""
    name = settings.get("name") or default
    # A name such as __QMGR_NAME__ is a placeholder in a template.
    if not is_qmgr_name(name) or re.search(r"__\w+__", name):
        return
    deployment.resources.append(name)
    for mqsc_source in settings.get("mqsc") or ():
        if "configMap" in mqsc_source:
            config_map = mqsc_source["configMap"]
            for key in config_map["items"]:
                deployment.mounts.append(Mount(name, config_map["name"], str(key)))


def _mqsc_volumes(service: Any) -> Iterator[tuple[str, str]]:  # noqa: ANN401
    """Yield (queue manager, host path) for each volume that gives MQSC to a Compose service.

    MQ's container image runs the MQSC files in /etc/mqm, so those volumes have a target there, as
    in `./qm1.mqsc:/etc/mqm/qm1.mqsc`.
    """
    variables = service.get("environment") or {}
    if isinstance(variables, list):
        assignments = (assignment.partition("=") for assignment in variables)
        variables = {variable: text for variable, _, text in assignments}
    name = variables.get("MQ_QMGR_NAME", "")
    if not is_qmgr_name(name):
        return
    for volume in service.get("volumes") or ():
        if isinstance(volume, str):
            host, _, target = volume.partition(":")
        else:
            host = volume["source"]
            target = volume["target"]
        if target.startswith("/etc/mqm"):
            yield name, host


_USED_STANZA: Final = re.compile(r"(?:AutoCluster|Variables)[^\S\n]*:", re.IGNORECASE)
_STANZA: Final = re.compile(r"(\w+)\s*:\s*(?:[#;].*)?")
_ENTRY: Final = re.compile(r"([\w.-]+)\s*=\s*(.*?)(?:\s+[#;].*)?")
_COMMENTS: Final = ("#", ";", "*")
_HEAD: Final = 4096
_KEYS: Final = ("Type", "ClusterName")
_PAIRS: Final = tuple(
    (f"Repository{number}Name", f"Repository{number}Conname") for number in (1, 2)
)


@dataclass(frozen=True, slots=True)
class Ini:
    """The settings of a uniform cluster in one file.

    Attributes:
        cluster: ClusterName; '' = the file has no valid AutoCluster stanza.
        repositories: full repository -> its connection name.
        variables: name in upper case -> value.
        line: of the AutoCluster stanza.
    """

    cluster: str = ""
    repositories: Mapping[str, str] = field(default_factory=dict)
    variables: Mapping[str, str] = field(default_factory=dict)
    line: int = 1


def split_ini(text: str, source: str) -> tuple[Ini | None, list[Reject], str | None]:
    """Extract the AutoCluster and Variables stanzas of qm.ini from a file.

    Return the settings or None, the rejects, and the text that remains to be read as MQSC.

    The remaining text is None for a plain ini file. In another file, such as a ConfigMap with both
    ini and MQSC, the settings become blank lines, so that line numbers stay right.
    """
    # Most files have no ini content, so check that cheaply before reading every line.
    head = text[:_HEAD].rpartition("\n")[0] if len(text) > _HEAD else text
    if not (_is_ini(head.splitlines()) or ("=" in text and _USED_STANZA.search(text) is not None)):
        return None, [], text
    lines = clean(text.lstrip("\ufeff").replace("\r", ""), MQ_SYNTAX).split("\n")
    is_plain_ini = _is_ini(lines)
    stanzas, auto_cluster_line = _extract_stanzas(lines)
    ini, rejects = _build_ini(stanzas, auto_cluster_line, source)
    if is_plain_ini:
        return ini, rejects, None
    return ini, rejects, "\n".join(lines) if any(stanzas.values()) else text


def _extract_stanzas(lines: list[str]) -> tuple[dict[str, dict[str, str]], int]:
    """Collect the entries of the AutoCluster and Variables stanzas, and blank them in `lines`.

    Also return the line number of the first AutoCluster stanza, or 0 if there is none.
    """
    stanzas: dict[str, dict[str, str]] = {"AUTOCLUSTER": {}, "VARIABLES": {}}
    first_lines: dict[str, int] = {}
    stanza = ""
    for at, line in enumerate(map(str.strip, lines)):
        if heading := _STANZA.fullmatch(line):
            stanza = heading[1].upper()
            first_lines.setdefault(stanza, at + 1)
        elif stanza in stanzas and (entry := _ENTRY.fullmatch(line)):
            key, setting = entry.groups()
            stanzas[stanza][key.upper()] = setting.strip("'\"")
            lines[at] = ""
        elif line and not line.startswith(_COMMENTS):  # Any other text ends the stanza.
            stanza = ""
    return stanzas, first_lines.get("AUTOCLUSTER", 0)


def _build_ini(
    stanzas: Mapping[str, Mapping[str, str]], auto_cluster_line: int, source: str
) -> tuple[Ini | None, list[Reject]]:
    """Return the settings in qm.ini's stanzas or None, and a reject if AutoCluster is invalid.

    `auto_cluster_line` is the line number of that stanza, or 0 if the file has none.
    """
    ini = Ini(variables=stanzas["VARIABLES"], line=auto_cluster_line or 1)
    rejects = []
    if auto_cluster_line:
        try:
            cluster, repositories = _parse_auto_cluster(stanzas["AUTOCLUSTER"])
            ini = replace(ini, cluster=cluster, repositories=repositories)
        except StatementError as error:
            reason = f"{error}; the stanza was ignored"
            rejects.append(Reject(source, auto_cluster_line, "AutoCluster:", reason))
    return (ini if ini.cluster or ini.variables else None), rejects


def _is_ini(lines: list[str]) -> bool:
    stripped = (line.strip("\ufeff").strip() for line in lines)
    filled = (line for line in stripped if line and not line.startswith(_COMMENTS))
    # An ini file starts with a stanza's heading, such as "AutoCluster:".
    if not _STANZA.fullmatch(next(filled, "")):
        return False
    entries = [line for line in filled if not _STANZA.fullmatch(line)]
    return bool(entries) and all(map(_ENTRY.fullmatch, entries))


def _parse_auto_cluster(entries: Mapping[str, str]) -> tuple[str, dict[str, str]]:
    keys = [*_KEYS, *chain(*_PAIRS)]
    unknown = sorted(entries.keys() - {key.upper() for key in keys})
    if unknown:
        raise StatementError(f"AutoCluster has no attribute {unknown[0]}; use {', '.join(keys)}")
    if entries.get("TYPE", "").upper() != "UNIFORM" or not entries.get("CLUSTERNAME"):
        raise StatementError("AutoCluster needs Type=Uniform and a ClusterName")
    repositories = {}
    for name_key, conname_key in _PAIRS:
        name = entries.get(name_key.upper(), "")
        conname = entries.get(conname_key.upper(), "")
        if bool(name) != bool(conname):
            raise StatementError(
                f"the AutoCluster stanza has only one of {name_key} and {conname_key}. It needs "
                "both or neither"
            )
        if name:
            repositories[values.check_name("AutoCluster", name_key, name)] = conname
    return values.check_name("AutoCluster", "ClusterName", entries["CLUSTERNAME"]), repositories


INSERT: Final = re.compile(r"\+([A-Z][A-Z0-9_]*)\+", re.IGNORECASE)
QMNAME: Final = "QMNAME"
AUTOCL: Final = "AUTOCL"
CONNAME: Final = "CONNAME"

_VALUE: Final = re.compile(r"('(?>(?:[^']|'')*)')|\(\s*+((?>(?:[^'()]|\(\d++\))*))\)")
"""A quoted string, or the unquoted value of an attribute, which may end in a port number."""


@dataclass(frozen=True, slots=True)
class UniformMember:
    """A member of a uniform cluster.

    Attributes:
        variables: insert, such as AUTOCL -> its value on this member.
        repositories: full repository -> its connection name.
        senders: the CLUSSDRs that the member's scripts define, by their names as written.
    """

    name: str
    variables: Mapping[str, str]
    repositories: Mapping[str, str]
    senders: frozenset[str] = frozenset()


def parse_channel_command(script: ScriptCommand) -> Command | None:
    """Parse an MQSC command that defines, alters or deletes a channel; None for any other."""
    try:
        if not changes_definitions(script.text):
            return None
        command = parse_command(script.text, lenient=True)
    except StatementError:
        return None  # It is rejected when it is applied.
    return command if command.kind == "channel" else None


def channel_type(command: Command) -> str:
    """Return the CHLTYPE of a command; '' if it has none."""
    return command.attributes.get("CHLTYPE", "").upper()


def expand_inserts(events: Iterable[Event], member: UniformMember) -> Iterator[Event]:
    """Yield the events, with variables such as +QMNAME+ filled in for one cluster member."""
    for event in events:
        if isinstance(event, ScriptCommand) and INSERT.search(event.text):
            yield from _expand_command(event, member)
        else:
            yield event


def _expand_command(script: ScriptCommand, member: UniformMember) -> Iterator[ScriptCommand]:
    """Yield the commands that one command with variables stands for on a member.

    In a CLUSSDR's name, +QMNAME+ stands for a full repository, so the command is repeated for each
    of those. Elsewhere it is the member's own name. A CLUSRCVR that joins the uniform cluster is
    followed by the CLUSSDRs that MQ defines automatically.
    """
    channel = parse_channel_command(script)
    template = channel.name if channel and f"+{QMNAME}+" in channel.name.upper() else ""
    if channel and template and channel_type(channel) == "CLUSSDR" and member.repositories:
        for variables in _repository_inserts(member):
            yield _fill_inserts(script, variables)
        return
    filled = _fill_inserts(script, {**member.variables, QMNAME: member.name})
    yield filled
    if template and (command := parse_channel_command(filled)):
        is_receiver = (command.verb, channel_type(command)) == ("DEFINE", "CLUSRCVR")
        if is_receiver and command.attributes.get("CLUSTER") == member.variables.get(AUTOCL):
            yield from _automatic_senders(script, template, member)


def _repository_inserts(member: UniformMember) -> Iterator[dict[str, str]]:
    """Yield one set of variables for each full repository other than the member itself.

    In each set, QMNAME and CONNAME are those of the repository, as a CLUSSDR to it needs.
    """
    for name, conname in member.repositories.items():
        if name != member.name:
            yield {**member.variables, QMNAME: name, CONNAME: conname}


def _automatic_senders(
    receiver: ScriptCommand, template: str, member: UniformMember
) -> Iterator[ScriptCommand]:
    """Yield a DEFINE for the CLUSSDR to each full repository, unless a script has its own.

    `template` is the CLUSRCVR's name before its variables are filled in, such as UNI.+QMNAME+. The
    senders are named after it.

    `receiver` is the command that defines the CLUSRCVR. The new commands get its line.
    """
    text = (
        f"DEFINE CHANNEL('{template}') CHLTYPE(CLUSSDR) CLUSTER('+{AUTOCL}+') "
        f"CONNAME('+{CONNAME}+') REPLACE"
    )
    for variables in _repository_inserts(member):
        sender = _fill_inserts(replace(receiver, text=text, verb="DEFINE", notes={}), variables)
        command = parse_channel_command(sender)
        # A script's own CLUSSDR can be named by the template or by the filled-in name. A command
        # that cannot be parsed is passed on, so that it is rejected when it is applied.
        if command is None or member.senders.isdisjoint({template, command.name}):
            yield sender


def _fill_inserts(script: ScriptCommand, variables: Mapping[str, str]) -> ScriptCommand:
    def value_of(insert: re.Match[str]) -> str:
        """Return a variable's value with its quotes doubled. An unknown one stays as it is."""
        return variables.get(insert[1].upper(), insert[0]).replace("'", "''")

    def filled(value: re.Match[str]) -> str:
        quoted, unquoted = value.groups()
        if quoted or not INSERT.search(unquoted):
            return INSERT.sub(value_of, value[0])
        # Add quotes, so that only the text around the variable is folded to upper case.
        return f"('{INSERT.sub(value_of, unquoted.strip().upper())}')"

    return replace(script, text=_VALUE.sub(filled, script.text))


def with_repository_names(
    state: FileState, receivers: Mapping[str, Mapping[str, str]]
) -> FileState:
    """Replace +QMNAME+ in CLUSSDR names, as MQ does when the channel first connects.

    `receivers` maps the name of a CLUSRCVR to the CONNAME on each queue manager that has one. A
    name stays as it is if the files do not show which queue manager is at the sender's CONNAME.
    """
    objects = dict(state.objects)
    for sender in with_subtype(state.objects.values(), "CLUSSDR"):
        names = _matching_receivers(sender, state.qmgr, receivers) if "+" in sender.name else []
        if len(names) == 1:
            del objects["channel", sender.name]
            objects.setdefault(("channel", names[0]), replace(sender, name=names[0]))
    return replace(state, objects=objects)


def _matching_receivers(
    sender: Definition, own_qmgr: str, receivers: Mapping[str, Mapping[str, str]]
) -> list[str]:
    """Return other queue managers' CLUSRCVRs that fit a CLUSSDR's name template and CONNAME."""
    # A CLUSRCVR fits the name if filling in its own queue manager for +QMNAME+ gives its name.
    addresses_by_receiver = {
        channel: addresses_without_default_port(conname)
        for channel, owners in receivers.items()
        for qmgr, conname in owners.items()
        if qmgr != own_qmgr
        and sender.name.replace(f"+{QMNAME}+", qmgr)[:CHANNEL_NAME_LENGTH] == channel
    }
    targets = addresses_without_default_port(sender.attributes.get(CONNAME, ""))
    return [channel for channel, addresses in addresses_by_receiver.items() if addresses & targets]
