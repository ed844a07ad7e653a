"""Read the two sides of a change from files, a git revision, snapshots or scripts.

An environment's name is blank if there is only one.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

from clwl_spark.errors import InputError, UsageError, first_names
from clwl_spark.lakehouse.context import SNAPSHOT_TABLES, Context
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.owners import observer_notes
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.read.texts import FileReading, parse_file
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.text.lists import join_names
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.routing.paths.acceptance import read_accept_patterns
from clwl_spark.routing.paths.changes.cluster_caches import with_current_views
from clwl_spark.routing.paths.changes.effect import Effect
from clwl_spark.routing.paths.network import Network, open_network
from clwl_spark.rows import Row, group_by, without_empty
from clwl_spark.snapshots.environments import infer_environments
from clwl_spark.snapshots.input_files import find_definition_sources, parse_each_file
from clwl_spark.snapshots.project import Project, absolute_path, find_project, project_for_file
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.spark.filesystem.git import at_revision
from clwl_spark.tables import INGEST_REJECTS, MESSAGES, SNAPSHOTS, XMITQ_LINKS
from clwl_spark.tables import columns as c
from clwl_spark.tools.explain.explain import PlanCache
from clwl_spark.tools.review.acceptance import ACCEPT_FILE, Acceptance, Concern, added_lines
from clwl_spark.tools.review.repository import (
    EnvironmentFiles,
    FileTree,
    Version,
    changed_statements,
    hidden_mqsc,
    is_unrelated_file,
    new_qmgrs,
    split_environments,
    unreadable_changes,
    unstored_references,
    with_views_of_files,
)
from clwl_spark.tools.review.result import Review, combine_reviews
from clwl_spark.tools.review.review import Criteria, ReviewedChange, review_change
from clwl_spark.tools.review.unread import hidden_changes, unread_changes
from clwl_spark.tools.shared.mqsc.scripts import (
    ScriptRun,
    Scripts,
    UnknownTargetError,
    run_scripts,
    with_rejections,
)
from clwl_spark.tools.shared.put_counts import recorded_puts


@dataclass(frozen=True, slots=True)
class ReviewInputs:
    """Where the definitions and the change are, and how to read their files.

    Attributes:
        before: a path or a snapshot's name; None for the lake's latest valid snapshot.
        after: a path or a snapshot's name; None with `scripts` or `base`.
        base: the git revision at which `before` has the earlier definitions.
    """

    before: str | Path | None
    after: str | Path | None
    scripts: Sequence[Path]
    base: str | None
    observer: str | None
    encoding: str | None
    member: Sequence[str]


class _Side(NamedTuple):
    """The definitions before or after a change, with their rejected records and accepted names."""

    network: Network
    rejects: Sequence[Reject]
    files: Version | None = None
    accepted: Sequence[str] = ()
    is_quarantined: bool = False


def review_inputs(
    context: Context, inputs: ReviewInputs, criteria: Criteria, accept: Sequence[str]
) -> Review:
    """Check whether a change to MQ definitions stops messages, and return one review of it.

    The change comes from files, git, snapshots or scripts, and can span environments such as test
    and prod. `accept` and any .clwl-accept files replace the intended changes in `criteria`.
    """
    texts = read_script_files(inputs.scripts, inputs.encoding)
    sides = _read_sides(context, inputs, texts)
    # All environments share their files. A script has only the side before it.
    any_sides = next(iter(sides.values()))
    before = any_sides[0]
    after = any_sides[-1]
    of_scripts = [pattern for script in inputs.scripts for pattern in _read_accept_file(script)]
    files = {_accept_file(Path(path)).resolve() for path in (inputs.before, inputs.after) if path}
    is_same_file = len(files) == 1 and not inputs.base
    # The lines that this change adds to the accept file can accept anything. The file's other lines
    # are inherited, and accept only removed names and gates that already failed.
    added = added_lines(before.accepted, after.accepted, is_same_file=is_same_file)
    acceptance = Acceptance([*accept, *of_scripts, *added], after.accepted)
    criteria = replace(criteria, acceptance=acceptance)

    if inputs.scripts:
        changes = _scripted_changes(sides, texts, inputs.observer)
    else:
        changes = {name: _change_between(*pair) for name, pair in sides.items()}
    reviews = {name: review_change(change, criteria) for name, change in changes.items()}
    result = combine_reviews(reviews)
    if not inputs.scripts and before.files and after.files:
        # Add the changed files that are not read as MQ definitions.
        concerns, notes = unread_changes(before.files.part.tree, after.files.part.tree)
        result = replace(
            result, concerns=[*result.concerns, *concerns], notes=[*notes, *result.notes]
        )
    return criteria.acceptance.by_key(result)


def review_text(
    context: Context,
    scripts: Mapping[str, str],
    snapshot: str | None = None,
    *,
    qmgr: str | None = None,
    accept: Sequence[str] = (),
) -> Review:
    """Review MQSC text against a snapshot, and build MQSC to undo it. No file is read or written.

    Args:
        scripts: a name such as QM1.mqsc -> its text.
        snapshot: by default, the latest valid one.
        qmgr: where the scripts run, unless their text names a queue manager.
        accept: as for --accept.
    """
    if not any(text.strip() for text in scripts.values()):
        raise InputError("the script is empty; enter at least one MQSC command")
    try:
        change = _scripted_change(_side_from_snapshot(context, snapshot), scripts, qmgr)
    except UnknownTargetError as error:  # Its advice is about files and options.
        file, name, hint = error.args
        if name == Path(file).stem:
            raise InputError("specify the queue manager that the script runs on") from error
        raise InputError(f"there is no queue manager {name}; {hint}") from error
    criteria = Criteria(
        context.rule_set(), recorded_puts(context), Acceptance(accept), wants_back_out=True
    )
    return criteria.acceptance.by_key(review_change(change, criteria))


def review_snapshots(context: Context, before: str, after: str) -> Review:
    """Review how the change between two stored snapshots (never file paths) affects messages."""

    def compute() -> Review:
        change = _change_between(
            _side_from_snapshot(context, before), _side_from_snapshot(context, after)
        )
        return review_change(change, Criteria(context.rule_set(), recorded_puts(context)))

    key = ("review", before, after, context.settings.exit, context.semantics())
    return context.cached(key, (*SNAPSHOT_TABLES, MESSAGES.name, XMITQ_LINKS.name), compute)


class _Sources(NamedTuple):
    """Where the sides of a change come from. Each is a stored snapshot or a tree of files.

    Attributes:
        stored: the sides that are snapshots, by position: 0 is before, and 1 is after.
        trees: the other sides, in order.
        accepted: the patterns in each tree's .clwl-accept.
    """

    stored: dict[int, _Side]
    trees: list[FileTree]
    accepted: list[list[str]]


def _read_sides(context: Context, inputs: ReviewInputs, scripts: Scripts) -> dict[str, list[_Side]]:
    """Load the MQ definitions before and after a reviewed change, by environment (such as prod).

    If the change is an MQSC script, only the definitions before it are loaded.
    """
    sources = _open_sources(context, inputs)
    trees = sources.trees
    # Each environment has one part for each tree.
    environments = split_environments(trees, scripts) if trees else {"": []}
    if sources.stored and len(environments) > 1:
        raise InputError(
            f"{trees[0].root} has the environments {join_names(environments)}, but a snapshot has "
            "only one. Specify the folder of one environment"
        )
    sides = {
        name: _environment_sides(context, sources, parts) for name, parts in environments.items()
    }
    for at, tree in enumerate(trees):
        _check_has_definitions(tree, [parts[at] for parts in environments.values()])
    return sides


def _open_sources(context: Context, inputs: ReviewInputs) -> _Sources:
    """Open each side of the change as a stored snapshot, or read its files."""
    snapshots = context.source.in_memory(SNAPSHOTS.name)[c.SNAPSHOT_ID].to_pylist()
    if inputs.before is None and not snapshots:
        raise UsageError("--script needs the current definitions: specify their folder, or --lake")

    sources = _Sources({}, [], [])
    # A script has only the side before it.
    names = [inputs.before] if inputs.scripts else [inputs.before, inputs.after or inputs.before]
    for at, name in enumerate(names):
        if name is None:
            sources.stored[at] = _side_from_snapshot(context, None)
        # With --base, a name is always a path. One that is neither counts as a snapshot, so that
        # the error is about the lake's snapshots.
        elif snapshots and not inputs.base and (name in snapshots or not Path(name).exists()):
            sources.stored[at] = _side_from_snapshot(context, str(name))
        else:
            earlier = next(iter(sources.trees), None)
            tree, patterns = _read_tree(inputs, Path(name), earlier, is_before=at == 0)
            sources.trees.append(tree)
            sources.accepted.append(patterns)
    return sources


def _environment_sides(
    context: Context, sources: _Sources, parts: Sequence[EnvironmentFiles]
) -> list[_Side]:
    """Return one environment's sides in order: those from its files, and the stored ones."""
    lake = context.source
    sides = []
    earlier = None
    for part, accepted, name in zip(parts, sources.accepted, ("before", "after"), strict=False):
        version = Version(part, name)
        version.build(earlier)
        earlier = version
        # XMITQ_LINKS is not part of a snapshot, so it is taken from the lake.
        tables = {**version.tables, XMITQ_LINKS.name: lake.in_memory(XMITQ_LINKS.name)}
        network = open_network(MemoryTables(lake.spark, tables=tables), name)
        sides.append(_Side(network, version.rejects, version, accepted))

    for at, side in sources.stored.items():
        sides.insert(at, side)
    return sides


def _check_has_definitions(tree: FileTree, parts: Sequence[EnvironmentFiles]) -> None:
    """Raise InputError if one side's files have no MQ definitions.

    A git revision may have none, because the change can be the one that adds them.
    """
    # A reading has `states` if it gives definitions, and an `error` if it would but names no queue
    # manager.
    is_used = any(reading.states or reading.error for reading in tree.readings)
    is_used |= any(reading.states for part in parts for reading in part.owners.readings)
    # A git revision is read from a temporary folder, so its `actual` path differs from its root.
    if is_used or tree.actual != tree.root:
        return
    rejects = [reject for reading in tree.readings for reject in reading.rejects]
    first = next(iter([*rejects, *tree.unreadable]), None)
    why = f" ({first.file}:{first.line}: {first.reason})" if first else ""
    folder = tree.root if tree.root.name else absolute_path(tree.root)
    raise InputError(
        f"no queue manager's definitions were found in {folder}{why}. Provide MQSC "
        "scripts, dmpmqcfg dumps or DISPLAY output, with --observer if they name no queue "
        "manager"
    )


def _read_tree(
    inputs: ReviewInputs, path: Path, earlier: FileTree | None, *, is_before: bool
) -> tuple[FileTree, list[str]]:
    """Read the MQ files before or after a change, from git if needed, and their .clwl-accept.

    `earlier` is the tree before the change, whose parsed files are reused.
    """
    revision = inputs.base if is_before else None
    latest = Path(inputs.after or path) if is_before else path
    # The project file, .clwl-project.yml, says which queue manager and environment each file is
    # for. A project has `entries` only if such a file lists some.
    latest_project = find_project(latest if latest.exists() else path)
    within = latest_project.root if latest_project.entries else None

    checkout = at_revision(path, revision, within) if revision else nullcontext(path)
    with checkout as actual:
        tree = FileTree(path, actual)
        own_project = None if revision else find_project(path)
        project = _project_of_version(latest_project, own_project, latest, actual)
        # The path may not exist yet in the git revision, and the tree then stays empty.
        if actual.exists() or not revision:
            sources = find_definition_sources(
                [actual], inputs.observer, inputs.encoding, project, hidden_mqsc(actual)
            )
            sources = replace(sources, members=parse_members(inputs.member))
            tree.read(sources, earlier, is_current=bool(inputs.scripts))
        return tree, _read_accept_file(actual)


def _project_of_version(
    latest_project: Project, own_project: Project | None, latest: Path, actual: Path
) -> Project:
    """Return the project settings with which to read one version's files, which are at `actual`.

    If the later version has a project file, it is used for both versions, so that each file has the
    same queue manager on both sides. `latest` is where the later version is. `own_project` is the
    project that was found for this version, or None for a git revision.
    """
    if own_project and not latest_project.entries:
        return own_project
    if own_project and own_project.root == latest_project.root:
        return latest_project
    # Find the folder that corresponds to the project's root in this version.
    depth = len(absolute_path(latest).parts) - len(latest_project.root.parts)
    root = actual.joinpath(*[".."] * depth)
    return latest_project.for_earlier_version(absolute_path(root))


def _side_from_snapshot(context: Context, name: str | None) -> _Side:
    """Open a stored snapshot (default: the latest valid) as a review's before or after state."""
    snapshot_id = context.snapshot(name)
    # A long-lived context, such as the explorer's, keeps its snapshots in memory between requests.
    version = context.cache(PlanCache).current(context.source) if context.is_long_lived else None
    source = version.snapshot(context.source, snapshot_id) if version else context.source
    return _side_from_network(context, open_network(source, snapshot_id))


def _side_from_network(context: Context, network: Network) -> _Side:
    """Wrap a stored snapshot as a review's before or after state, with its validation results."""

    def rows(table: str) -> list[Row]:
        return [*context.source.in_memory(table, c.SNAPSHOT_ID, [network.snapshot_id]).to_pylist()]

    rejects = [
        Reject(row["file"], row["line"], row["text"] or "", row["reason"])
        for row in rows(INGEST_REJECTS.name)
    ]
    is_quarantined = any(
        row[c.STATUS] == SnapshotStatus.QUARANTINED for row in rows(SNAPSHOTS.name)
    )
    return _Side(network, rejects, is_quarantined=is_quarantined)


def simulated_change(context: Context, effect: Effect, run: ScriptRun | None) -> ReviewedChange:
    """Convert a what-if simulation's before and after states to the change that a review checks.

    `run` has the MQSC that was simulated, or is None if two stored snapshots are compared.
    """
    before = _side_from_network(context, effect.before.network)
    if run:
        return _change_by_run(before, effect.changed, run)

    after = _side_from_network(context, effect.changed)
    return ReviewedChange(
        before.network,
        effect.changed,
        concerns=unreadable_changes(before.rejects, after.rejects, ()),
        rejects=(before.rejects, after.rejects),
        is_quarantined=after.is_quarantined,
    )


def _change_by_run(before: _Side, after: Network, run: ScriptRun) -> ReviewedChange:
    return ReviewedChange(
        before.network,
        after,
        run.statements,
        run.concerns,
        is_scripted=True,
        rejects=(before.rejects, before.rejects),
        new_qmgrs=_created_qmgrs(before.network, after),
    )


def _change_between(before: _Side, after: _Side) -> ReviewedChange:
    """Build a review's input from two full sets of definitions, with the commands that differ."""
    statements = []
    of_files: list[Concern] = []
    added_qmgrs: set[str] = set()
    after_snapshot = after.network.snapshot

    # Captured cluster caches do not change when a definition is edited, and would hide the edit. So
    # bring those of the later side up to date.
    if before.files and after.files:
        statements = changed_statements(before.files, after.files)
        after_snapshot = with_views_of_files(
            before.network.snapshot, after_snapshot, (before.files, after.files)
        )
        of_files += hidden_changes(before.files.part, after.files.part)
        of_files += unstored_references(after.files, statements)
        added_qmgrs = new_qmgrs(before.files, after.files)
    else:
        after_snapshot = with_current_views(before.network.snapshot, after_snapshot)

    # Report the changed lines that cannot be read, and the added commands that MQ would reject.
    concerns = unreadable_changes(before.rejects, after.rejects, statements)
    concerns = with_rejections(concerns, before.network, after.network, statements)
    notes = _input_notes(before.rejects, after.files)
    if before.files and not before.files.states():
        notes.append("The earlier version has none of these definitions, so all are new.")
    return ReviewedChange(
        before.network,
        Network(after_snapshot, after.network.stated),
        statements,
        [*concerns, *of_files],
        notes=notes,
        rejects=(before.rejects, after.rejects),
        is_quarantined=after.is_quarantined,
        new_qmgrs=frozenset(added_qmgrs),
    )


def _scripted_changes(
    sides: Mapping[str, Sequence[_Side]], scripts: Scripts, observer: str | None
) -> dict[str, ReviewedChange]:
    """Simulate MQSC scripts, and return the change to review in each environment, such as prod.

    A script that is not for one environment runs in all that have its queue manager.
    """
    environment_of = _environment_by_script(scripts, set(sides) - {""})
    if "" in sides and len({*environment_of.values()}) > 1:
        raise InputError(
            f"the scripts are for the environments {join_names(environment_of.values())}. "
            "Review those of one"
        )
    changes = {}
    errors = []
    unused = {*scripts}
    for name, (before,) in sides.items():
        names = [file for file in scripts if not name or environment_of.get(file, name) == name]
        if not names:
            continue
        try:
            changes[name] = _scripted_change(before, scripts.only(names), observer)
            unused -= {*names}
        except UnknownTargetError as error:
            errors.append(error)
    # An environment may lack a script's queue manager, provided that another one runs the script.
    if unused and errors:
        raise errors[0]
    if unused:
        raise InputError(f"{min(unused)} is for an environment without definitions")
    return changes


def _environment_by_script(scripts: Scripts, known: set[str]) -> dict[str, str]:
    """Return the environment of each script that is for only one.

    It is inferred from the paths. The name of a `known` environment in a path overrides that, and
    the project file overrides both.
    """
    environment_of = infer_environments(scripts)
    for file in scripts:
        name_parts = {*Path(file).parent.parts, *re.split(r"[-_.]", Path(file).name)}
        matching = name_parts & known
        if matching:
            environment_of[file] = min(matching)
    stated = {file: entry.environment for file, entry in scripts.entries.items()}
    return environment_of | without_empty(stated)


def _scripted_change(
    before: _Side, texts: Mapping[str, str], observer: str | None
) -> ReviewedChange:
    """Simulate MQSC scripts on the current definitions, and return the change to review.

    `observer` is the queue manager that runs the scripts which name none.
    """
    run = run_scripts(before.network, texts, observer)
    notes = _input_notes(before.rejects, before.files)
    notes += _skipped_file_notes(texts.skipped) if isinstance(texts, Scripts) else ()
    if len(texts) > 1:
        notes.append(f"The scripts were checked in this order: {first_names([*texts])}.")
    change = _change_by_run(before, Network(run.snapshot, before.network.stated), run)
    if not before.files:
        return replace(change, notes=notes)

    # Snapshots do not show these objects in full. A process is stored, but its USERDATA can be
    # masked as a secret.
    partly_stored = {
        statement.key
        for statement in run.statements
        if statement.verb in ("DEFINE", "ALTER")
        and (not statement.is_stored or statement.key.kind == "process")
    }
    return replace(
        change,
        concerns=[*run.concerns, *unstored_references(before.files, run.statements)],
        notes=notes,
        existing=before.files.definitions(partly_stored),
    )


def _created_qmgrs(before: Network, after: Network) -> frozenset[str]:
    """Return the queue managers that scripts create.

    A queue manager is not new if an earlier queue has its name, or refers to it in RQMNAME.
    """
    new = after.defined - before.snapshot.qmgrs()
    if not new:
        return new
    return new.difference(
        *(before.snapshot.names("queues", column) for column in (c.RQMNAME, c.QUEUE))
    )


def _input_notes(old_rejects: Sequence[Reject], files: Version | None) -> list[str]:
    """Return review notes on inferred queue managers, skipped files and old unreadable lines."""
    notes = []
    if files:
        tree, owners = files.part
        inferred = (*owners.notes, *observer_notes(owners.readings, tree.sources.observer))
        notes = [
            *(f"{note}." for note in tree.sources.notes),
            *(f"{note[0].upper()}{note[1:]}." for note in inferred),
            *_skipped_file_notes(tree.skipped | tree.unplaced),
        ]
    lines = [f"{reject.file}:{reject.line}" for reject in old_rejects]
    if lines:
        notes.append(f"Already unreadable before the change: {first_names(lines)}.")
    return notes


def _skipped_file_notes(reasons: Mapping[str, str]) -> list[str]:
    """Return a note for each reason why files were skipped. `reasons` is keyed by file."""
    files = group_by(reasons, lambda file: reasons[file])
    return [f"Skipped ({why}): {first_names(names)}." for why, names in files.items()]


def read_script_files(scripts: Sequence[Path], encoding: str | None = None) -> Scripts:
    """Read MQSC scripts from files and folders, by name. Other files in a folder are skipped."""
    texts = Scripts()
    if not scripts:
        return texts

    def keep(text: str, name: str, _observer: str | None) -> FileReading:
        """Store a file's text if it is a script. This replaces the parser, to get the texts."""
        # A file that the user named is always a script. For the others, "QM" is a stand-in queue
        # manager, so that they can be parsed.
        if Path(name) in scripts or not is_unrelated_file(text, parse_file(text, name, "QM")):
            texts[name] = text
            texts.entries[name] = project_for_file(sources.projects, name).entry(name)
        elif text.strip():
            texts.skipped[name] = "not MQSC"
        return FileReading(name, (), ())

    sources = replace(find_definition_sources(scripts, None, encoding), parse=keep)
    texts.skipped |= {skipped.file: skipped.why for skipped in sources.skipped}
    readings = parse_each_file(sources, ignore_progress)  # This calls `keep`.
    unread = [(reject.file, reject.reason) for reading in readings for reject in reading.rejects]
    # A `passed` file is one that cannot be opened, such as a pipe.
    unread += [(passed.file, passed.why) for passed in sources.passed]
    if unread:
        file, why = unread[0]
        raise InputError(f"the script {file} is {why}")
    if not any(text.strip() for text in texts.values()):
        raise InputError(f"--script {sources.named} contains no MQSC")
    return texts


def _accept_file(path: Path) -> Path:
    return (path.parent if path.is_file() else path) / ACCEPT_FILE


def _read_accept_file(path: Path) -> list[str]:
    """Read the names of intended changes from the .clwl-accept in a folder, or next to a file."""
    file = _accept_file(path)
    return read_accept_patterns(file) if file.exists() else []
