"""Report the changes to a repository that can alter its MQSC without touching a command.

Examples are a file of values that a template fills in, a deployment that mounts other scripts, and
a program that runs MQSC.

A *tree* is all the files of one version. Its `texts` are the files that have to do with MQ, and its
`others` are the rest.
"""

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import PurePath
from typing import Final, NamedTuple

from clwl_spark.errors import first_names
from clwl_spark.mq.passwords import is_secret, without_passwords
from clwl_spark.mq.read.deployments import is_documentation
from clwl_spark.mq.read.owners import Owner, OwnerEvidence, defined_in
from clwl_spark.routing.paths.findings import Cause, Finding
from clwl_spark.routing.paths.model import Fault
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.snapshots.project import PROJECT_FILE, absolute_path
from clwl_spark.tools.review.repository import (
    EnvironmentFiles,
    FileTree,
    is_program_or_media,
    unmatched,
)
from clwl_spark.tools.shared.mqsc.findings import Kind, change_finding
from clwl_spark.tools.shared.mqsc.scripts import lacks_commands, no_commands_finding
from clwl_spark.tools.shared.mqsc.statements import is_mqsc_file, statements_in

_VALUES_FILE: Final = re.compile(
    r"(?i)(?:^|/)(?:(?:group_|host_)?vars/.*|defaults/[^/]*|[^/]*(?:values|vars|\.env)(?![a-z])[^/]*)$"
)
_DEPLOYS: Final = re.compile(r"(?i)\.ya?ml|(?:docker|container)file")
_EXPRESSION: Final = re.compile(
    r"\{[{%](.{0,300}?)[}%]\}|\$[{(]?(?!SYS\b)([A-Za-z_]\w*)|[<@]([\w-]+)[>@]"
)
_QUOTED: Final = re.compile(r"\"[^\"]*\"|'[^']*'")
_CONTROL: Final = re.compile(
    r"\{[{%]-?\s*(?:if|else|elif|for|range|with|include|set)\b|\{\{\s*item\b"
)
_ASSIGNMENT: Final = re.compile(r"(?m)^[ \t]*+(?:export |local )?(\w++)=(.*)")
_KEY: Final = re.compile(r"""(?<![\w-])([A-Za-z_][\w-]*+)["']?\s*+[:=]""")


def unread_changes(old: FileTree, new: FileTree) -> tuple[list[Finding], list[str]]:
    """Return findings on changed non-MQSC files that may alter the MQSC, and a note on the rest."""
    files = _Files(old, new)
    findings = []
    unrelated = []
    for file in files.changed():
        doubt = None if file in files.ignored else files.doubt(file)
        if doubt:
            findings.append(files.finding(file, doubt))
        # A script's commands are reviewed elsewhere. Only a script without any is reported here.
        elif file in files.scripts:
            if is_mqsc_file(file) and lacks_commands(files.after.get(file, "")):
                findings.append(no_commands_finding(files.shown(file)))
        # A file whose values were filled into the templates has been read, so it is not listed.
        elif not files.is_filled_in(file):
            unrelated.append(files.shown(file))

    if not unrelated:
        return findings, []
    return findings, [f"Changed, but not read as MQ definitions: {first_names(unrelated)}."]


def _file_fault(file: str, was: str, now: str) -> Fault:
    """Identify a change to a file by a hash of its changed lines, except those with secrets.

    The hash becomes part of the finding's key, so that --accept does not cover a later edit too.
    """
    lines = (
        without_passwords(line)
        for line, keys in _changed_lines(was, now)
        if not any(is_secret(key.upper()) for key in keys)
    )
    digest = hashlib.sha256("\n".join(lines).encode(errors="replace")).hexdigest()[:10]
    return Fault("not-checked", "", file, digest)


class _Doubt(NamedTuple):
    """Why a changed file may alter the MQSC that runs, and what to do about it."""

    why: str
    fix: str = f"review the rendered MQSC, or name the file under values in {PROJECT_FILE}"
    verdict: Verdict = Verdict.UNKNOWN


class _Files:
    """The texts of both versions, by the names that they share."""

    def __init__(self, old: FileTree, new: FileTree) -> None:
        self.old = old
        self.new = new
        self.before, self.after = (
            {tree.relative(name): text for name, text in (tree.texts | tree.others).items()}
            for tree in (old, new)
        )
        self.scripts = {tree.relative(name) for tree in (old, new) for name in tree.texts}
        self.ignored = {tree.relative(name) for tree in (old, new) for name in tree.skipped}
        self.ignored |= {*filter(is_documentation, self.before | self.after)}

    def changed(self) -> list[str]:
        """Return the files that differ between two revisions, except those only renamed."""
        before = self.before
        after = self.after
        common_texts = {*before.values()} & {*after.values()}

        def is_changed(file: str) -> bool:
            if file in before and file in after:
                return before[file] != after[file]
            # A file that only one version has was renamed if the other version has its text.
            return before.get(file, after.get(file)) not in common_texts

        return list(filter(is_changed, sorted(before | after)))

    def shown(self, file: str) -> str:
        """Return a file's name for reports, which is that in the later version if it has one."""
        tree = self.new if file in self.after else self.old
        return str(tree.root / file)

    def finding(self, file: str, doubt: _Doubt) -> Finding:
        name = self.shown(file)
        return change_finding(
            Kind.NOT_CHECKED,
            doubt.verdict,
            f"{name} has changed, and {doubt.why}",
            [Cause("", "changed", name)],
            fix=doubt.fix,
            fault=_file_fault(file, self.before.get(file, ""), self.after.get(file, "")),
        )

    def is_filled_in(self, file: str) -> bool:
        """Return whether the project file lists a file as a source of MQSC template values."""
        named = {
            absolute_path(project.root / name)
            for project in self.new.sources.projects
            for name in project.values_files
        }
        return absolute_path(self.new.root / file) in named

    def doubt(self, file: str) -> _Doubt | None:
        """Return how a changed program, deployment or values file may alter the MQSC, or None."""
        was = self.before.get(file, "")
        now = self.after.get(file, "")
        if is_program_or_media(file):
            fix = f"review that MQSC with --script, or mark the file as skip in {PROJECT_FILE}"
            # The first line is the file's hash, and the others are its MQSC.
            is_same = was.split("\n")[1:] == now.split("\n")[1:]
            return None if is_same else _Doubt("has MQSC that a program may run", fix)
        # A YAML file or a Dockerfile may now deploy other scripts, although those have not changed.
        if was and now and _DEPLOYS.search(file):
            both = _script_names(self.old) & _script_names(self.new)
            # Count how often it mentions each script, except in comments.
            sides = [re.sub(r"(?m)(?:^|\s)#.*", "", text) for text in (was, now)]
            old, new = (Counter(re.findall(r"[\w.-]+", side)) for side in sides)
            names = first_names(sorted(name for name in both if old[name] != new[name]))
            if names:
                return _Doubt(f"no longer deploys {names} as before", "review the rendered MQSC")
        return self._template_doubt(file, was, now)

    def _template_doubt(self, file: str, was: str, now: str) -> _Doubt | None:
        """Return how a file's changed lines may alter the MQSC that templates give, or None."""
        # A values file is recognized by its path, such as values.yaml, .env or group_vars/all.
        is_values = bool(_VALUES_FILE.search(file)) and file not in self.scripts
        if not (is_values or self._templates):
            return None
        edits = _changed_lines(was, now)
        keys = {key for _, line_keys in edits for key in line_keys}
        used: set[str] = set()
        for template in self._templates:
            used |= template.set_by(file, keys, is_values=is_values)
        if used:
            return _Doubt(f"sets {first_names(sorted(used))}, which a template of MQSC uses")
        is_template = any(template.file == file for template in self._templates)
        if is_template and any(_CONTROL.search(line) for line, _ in edits):
            return _Doubt("has template logic that decides which MQSC runs")
        if not (is_values and edits):
            return None
        # No template uses a changed key by name, but a loop or condition can do so under another.
        why = "has values that MQSC may depend on"
        if any(template.has_logic for template in self._templates):
            return _Doubt(why)
        # The effect of the values is known only if the review filled them in.
        return None if self.is_filled_in(file) else _Doubt(why, verdict=Verdict.OK)

    @cached_property
    def _templates(self) -> list["_Template"]:
        """The MQSC templates that exist in both revisions, with the variables that they use.

        The commands of added or removed templates count as changed anyway.
        """
        files = sorted((self.before.keys() & self.after.keys()) - self.ignored)
        texts = {file: dict.fromkeys((self.before[file], self.after[file])) for file in files}
        values = [text for file in files if _VALUES_FILE.search(file) for text in texts[file]]
        templates = (
            _parse_template(file, text, values, is_script=file in self.scripts)
            for file in files
            for text in texts[file]
        )
        return [template for template in templates if template]


class _Template(NamedTuple):
    """A file whose variables decide what MQSC runs.

    Attributes:
        assigned: the variables that it sets itself.
        has_logic: it has MQSC with loops or conditions, whose variables can have other names.
    """

    file: str
    variables: set[str]
    assigned: set[str]
    has_logic: bool
    is_chart: bool

    def set_by(self, file: str, keys: set[str], *, is_values: bool) -> set[str]:
        """Return the variables of this MQSC template that a file's changed keys can set.

        A values file can set any of them, and only a values file can set those of a Helm chart.
        Otherwise, a variable that the template assigns counts only if `file` is the template.
        """
        if is_values:
            return self.variables & keys
        if self.is_chart:
            return set()
        return self.variables & keys - (set() if file == self.file else self.assigned)


def _parse_template(
    file: str, text: str, values: Sequence[str], *, is_script: bool
) -> _Template | None:
    """Find the variables and logic that decide a template's MQSC; None if the file has neither.

    `is_script` means that the file itself has MQSC. `values` are the texts of the values files, in
    which one variable can be built from others.
    """
    chooses_mqsc = ".Files." in text and "mqsc" in text.lower()
    if not ((is_script or chooses_mqsc) and _EXPRESSION.search(text)):
        return None
    lines = [line for line in text.splitlines() if not line.lstrip().startswith(("*", "#"))]
    logic = list(filter(_CONTROL.search, lines))
    if not is_script:
        # These lines of a Helm template choose a file, or set a variable.
        lines = [line for line in lines if ".Files." in line or ":=" in line]
    elif not is_mqsc_file(file):
        # In a file such as a shell script, only the MQSC commands count.
        lines = [statement.text for statement in statements_in(text, file)[0]]
    variables = {variable for line in lines + logic for variable in _variables_in(line)}
    if not (variables or logic):
        return None

    variables = _with_indirect_variables(variables, (text, *values))
    has_logic = is_script and bool(logic)
    is_chart = ".Values." in text
    # `QM=${QM:-QM1}` does not count, because its value comes from outside.
    assigned = {variable for variable, value in _ASSIGNMENT.findall(text) if variable not in value}
    return _Template(file, variables, assigned, has_logic, is_chart)


def _with_indirect_variables(variables: set[str], texts: Iterable[str]) -> set[str]:
    """Return `variables` together with all the variables that their values are built from.

    For example, the line `queue: {{ prefix }}.IN` in one of the texts adds `prefix` to `queue`.
    """
    derivations = [
        ({*_KEY.findall(line)}, _variables_in(line))
        for text in texts
        for line in text.splitlines()
        if "{{" in line or "$" in line
    ]
    while True:
        sources = {name for keys, used in derivations if keys & variables for name in used}
        if sources <= variables:
            return variables
        variables = variables | sources


def _variables_in(line: str) -> set[str]:
    """Return the names of the template or shell variables that a line uses.

    Quoted text inside an expression is skipped, and so are the fields of an Ansible loop's `item`.
    """
    expressions = (_QUOTED.sub("", "".join(groups)) for groups in _EXPRESSION.findall(line))
    names = re.findall(r"[\w.][\w.-]*", " ".join(expressions))
    # Of a dotted path such as .Values.mq.depth, only the last part is kept.
    return {name.rpartition(".")[2] for name in names if not name.startswith("item.")}


def _changed_lines(was: str, now: str) -> list[tuple[str, set[str]]]:
    """Return the lines that only one version of an indented text has, each with its keys.

    A line under different parent lines counts as different. The keys include those of its parents.
    """
    old = list(_nested_lines(was))
    new = list(_nested_lines(now))
    return [
        (path[-1], {key for line in path for key in _KEY.findall(line)})
        for path in (*unmatched(new, old, tuple), *unmatched(old, new, tuple))
    ]


def _nested_lines(text: str) -> Iterator[tuple[str, ...]]:
    """Yield each line of a text, preceded by the less indented lines that it is nested in."""
    above: list[tuple[int, str]] = []
    for line in text.splitlines():
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        # YAML allows a list's items at the same indentation as their key.
        depth = len(line) - len(line.lstrip(" \t-"))
        above = [(indent, parent) for indent, parent in above if indent < depth]
        above.append((depth, line.strip()))
        yield tuple(nested for _, nested in above)


def _script_names(tree: FileTree) -> set[str]:
    """Return the file names of a revision's MQSC scripts, including those embedded in manifests."""
    items = (
        item for reading in tree.readings if reading.deployment for item in reading.deployment.items
    )
    names = {item.key for item in items if is_mqsc_file(item.key)}
    return names | {PurePath(file).name for file in tree.texts}


_Objects = dict[tuple[str, str], Mapping[str, str]]
"""The attributes of each object that one file defines, by kind and name."""
_Definitions = dict[tuple[str, str], _Objects]
"""By file and queue manager."""


class _FileVersions(NamedTuple):
    """The objects that one file defines, before and after the change."""

    file: str
    was: _Objects
    now: _Objects

    @property
    def removed(self) -> set[tuple[str, str]]:
        return self.was.keys() - self.now.keys()

    @property
    def altered(self) -> set[tuple[str, str]]:
        """The objects that are new, or have other attributes."""
        return {key for key, attributes in self.now.items() if self.was.get(key) != attributes}


class _HiddenChange(NamedTuple):
    """A doubt about a file, which reports call `name`, and both versions call `file`."""

    text: str
    name: str
    file: str


def hidden_changes(old: EnvironmentFiles, new: EnvironmentFiles) -> list[Finding]:
    """Return findings for MQSC changes that another file for their queue manager may override."""
    before = _definitions_by_file(old)
    after = _definitions_by_file(new)
    inferred = {
        part.tree.relative(source): owner
        for part in (old, new)
        for source, owner in part.owners.inferred.items()
    }
    doubts = [
        *_overridden_changes(old.tree, new.tree, before, after, inferred),
        *_guessed_additions(new.tree, before, after, inferred),
    ]
    findings = []
    for text, name, file in dict.fromkeys(doubts):
        was = old.tree.texts.get(str(old.tree.root / file), "")
        now = new.tree.texts.get(str(new.tree.root / file), "")
        finding = change_finding(
            Kind.NOT_CHECKED,
            Verdict.UNKNOWN,
            text,
            [Cause("", "changed", name)],
            fix=f"state the qmgr and environment of both files in {PROJECT_FILE}",
            fault=_file_fault(file, was, now),
        )
        findings.append(finding)
    return findings


def _overridden_changes(
    old: FileTree,
    new: FileTree,
    before: _Definitions,
    after: _Definitions,
    inferred: Mapping[str, Owner],
) -> Iterator[_HiddenChange]:
    """Yield the removed or altered definitions that another file still has as they were.

    `inferred` has the owners that clwl worked out, by file. A file whose queue managers are stated
    in the project file is skipped.
    """
    # An owner is certain if a deployment mounts the script there, or if the file is named after it.
    certain = (OwnerEvidence.MOUNT, OwnerEvidence.FILE_NAME)
    unsure = {file for file, owner in inferred.items() if owner.evidence not in certain}
    for (file, qmgr), was in before.items():
        now = after.get((file, qmgr), {})
        if was == now or old.entry(str(old.root / file)).qmgrs:
            continue
        tree = new if now else old
        name = str(tree.root / file)
        changed = _FileVersions(file, was, now)
        # Compare it with the queue manager's other files that both versions have.
        runs_later = False
        for key, other_now in after.items():
            other_file, other_qmgr = key
            runs_later |= key == (file, qmgr)
            if other_file == file or other_qmgr != qmgr or key not in before:
                continue
            other = _FileVersions(other_file, before[key], other_now)
            hidden = _hidden_objects(changed, other, unsure, runs_later=runs_later)
            if hidden:
                text = (
                    f"the change to {_object_names(hidden)} in {name} has no effect if "
                    f"{new.root / other.file} runs on the same queue manager, and was not checked "
                    "otherwise"
                )
                yield _HiddenChange(text, name, file)


def _hidden_objects(
    changed: _FileVersions, other: _FileVersions, unsure: set[str], *, runs_later: bool
) -> set[tuple[str, str]]:
    """Return the objects whose change in one file has no effect if the `other` file runs too.

    The review assumed that both files run on the same queue manager. If that is wrong, it has
    missed these changes. `unsure` has the files whose queue manager is not certain, and
    `runs_later` means that `other` runs after `changed`.
    """
    is_unsure = changed.file in unsure or other.file in unsure
    is_same_folder = PurePath(other.file).parent == PurePath(changed.file).parent
    if is_same_folder and not is_unsure:
        return set()  # The two files certainly run together, so the review missed nothing.

    # A removal has no effect if the other file defines the object too.
    hidden = changed.removed & other.now.keys()
    if not is_unsure:
        # Moving a definition is harmless if the queue managers of both files are known.
        hidden &= other.was.keys()
    # An alteration has no effect if a later file still gives the object other attributes.
    if runs_later:
        unchanged = other.now.keys() - other.altered
        hidden |= {key for key in changed.altered & unchanged if other.now[key] != changed.now[key]}
    return hidden


def _object_names(keys: Iterable[tuple[str, str]]) -> str:
    return first_names(sorted(name for _, name in keys))


def _guessed_additions(
    new: FileTree, before: _Definitions, after: _Definitions, inferred: Mapping[str, Owner]
) -> Iterator[_HiddenChange]:
    """Yield the additions that would change existing objects if a guessed owner is wrong.

    `inferred` has the owners that clwl worked out, by file. The evidence PROPOSED marks a guess.
    """
    for (file, qmgr), now in after.items():
        if file not in inferred or inferred[file].evidence != OwnerEvidence.PROPOSED:
            continue
        added = now.keys() - before.get((file, qmgr), {}).keys()
        defined_elsewhere = set()
        for (_, other_qmgr), defined in before.items():
            if other_qmgr != qmgr:
                defined_elsewhere |= added & defined.keys()
        if defined_elsewhere:
            name = str(new.root / file)
            names = _object_names(defined_elsewhere)
            text = f"{name} was guessed to run on {qmgr}, but may redefine {names} elsewhere"
            yield _HiddenChange(text, name, file)


def _definitions_by_file(part: EnvironmentFiles) -> _Definitions:
    """Return the objects that each file defines, for the files that have one queue manager."""
    return {
        (part.tree.relative(reading.source), reading.qmgrs[0]): defined_in(reading)
        for reading in part.owners.readings
        if len(reading.qmgrs) == 1
    }
