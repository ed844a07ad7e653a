"""Read which queue managers a deployment file creates, and which MQSC it gives to each.

Source: IBM MQ, "API reference for QueueManager (mq.ibm.com/v1beta1)".
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import PurePath
from typing import Any, Final, NamedTuple

import yaml

from clwl_spark.text.safe_yaml import YamlError, load_yaml

_NAME: Final = r"[A-Za-z0-9._%]{1,48}"
_SIGNS: Final = ("QueueManager", "ConfigMap", "configMapGenerator", "MQ_QMGR_NAME")
_COMMANDS: Final = ("crtmqm", "strmqm", "runmqsc")
_RELEVANT: Final = re.compile(
    r"""(?m)^(?:kind: *["']?(?:QueueManager|ConfigMap)\b|configMapGenerator:|services:)"""
)
_RESOURCE: Final = re.compile(r"""(?m)^kind: *["']?QueueManager\b""")
_CREATED: Final = re.compile(
    rf"""(?m)(?:MQ_QMGR_NAME["']?(?:\s+value)?[ \t]*[=: ][ \t]*
    |\b(?:crtmqm|strmqm|runmqsc)[ \t]+(?:-[^\n|;&<>]*[ \t])?)
    ["']?(?=\w*[A-Z0-9]|qm)({_NAME})["']?[ \t]*(?:$|[-<>|;&,\\\#])""",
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


def is_qmgr_name(name: str) -> bool:
    """Return whether MQ accepts a name for a queue manager."""
    return re.fullmatch(_NAME, name.replace("/", ".")) is not None


def is_documentation(name: str) -> bool:
    """Return whether a file is prose, whose contents are only examples."""
    path = PurePath(name.lower())
    return path.suffix in (".md", ".markdown", ".rst", ".adoc", ".html") or path.stem == "readme"


def read_deployment(text: str, source: str) -> Deployment | None:
    """Return what a file deploys, or None if it deploys nothing."""
    if is_documentation(source) or not any(x in text for x in (*_SIGNS, *_COMMANDS)):
        return None
    text = text.replace("\r", "")
    found, line = Deployment(names=_CREATED.findall(text)), 0
    for document in re.split(r"(?m)^(?=---)", text) if any(x in text for x in _SIGNS) else ():
        count = len(found.resources)
        if _RELEVANT.search(document):
            # A template is often not valid YAML, and any value can have an unexpected type.
            with suppress(YamlError, AttributeError, LookupError, TypeError):
                _add(found, *load_yaml(document, as_text=True), source, line)
        if _RESOURCE.search(document) and len(found.resources) == count:
            found.resources.append("")
        line += document.count("\n")
    return found if found != Deployment() else None


def _add(found: Deployment, node: Any, values: Any, source: str, line: int) -> None:  # noqa: ANN401
    def path(relative: str) -> str:
        return os.path.normpath(PurePath(source).parent / relative)

    if values.get("kind") == "QueueManager":
        settings = values["spec"].get("queueManager") or {}
        # The operator's default is the resource's name, without characters that MQ does not allow.
        # A resource without a license is a patch, and the name can be in its base.
        default = values["metadata"]["name"].replace("-", "") if "license" in values["spec"] else ""
        name = settings.get("name") or default
        if is_qmgr_name(name) and not re.search(r"__\w+__", name):
            found.resources.append(name)
            maps = (x["configMap"] for x in settings.get("mqsc") or () if "configMap" in x)
            found.mounts += (Mount(name, x["name"], str(y)) for x in maps for y in x["items"])
    elif values.get("kind") == "ConfigMap":
        name = values["metadata"]["name"]
        found.items += (Item(name, key, source, x) for key, x in _data_lines(node, line))
    for generator in values.get("configMapGenerator") or ():
        for key, _, file in (x.rpartition("=") for x in generator.get("files") or ()):
            found.items.append(Item(generator["name"], key or PurePath(file).name, path(file)))
    for service in (values.get("services") or {}).values():
        found.mounts += (Mount(x, "", path(y)) for x, y in _volumes(service))


def _volumes(service: Any) -> Iterator[tuple[str, str]]:  # noqa: ANN401
    """Yield a Compose service's queue manager with each path from which its image runs MQSC."""
    variables = service.get("environment") or {}
    if isinstance(variables, list):
        variables = dict(x.partition("=")[::2] for x in variables)
    name = variables.get("MQ_QMGR_NAME", "")
    for x in (service.get("volumes") or ()) if is_qmgr_name(name) else ():
        host, _, target = x.partition(":") if isinstance(x, str) else (x["source"], "", x["target"])
        if target.startswith("/etc/mqm"):
            yield name, host


def _data_lines(node: yaml.MappingNode, offset: int) -> Iterator[tuple[str, range]]:
    for data in (value for key, value in node.value if key.value == "data"):
        for key, value in data.value:
            end = value.end_mark.line + (value.end_mark.column > 0)
            yield key.value, range(offset + key.start_mark.line, offset + end)
