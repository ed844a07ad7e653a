"""Review a change to MQ definitions, given as files, a git revision, snapshots or scripts."""

import re
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, NamedTuple

from clwl_spark.analyses.assertions.files import load_assertions
from clwl_spark.analyses.diagnose.traffic import puts_in_files
from clwl_spark.analyses.explain.explain import PlanCache
from clwl_spark.analyses.review.repository import (
    Tree,
    Version,
    changed_statements,
    environments,
    hidden_mqsc,
    is_foreign,
    new_qmgrs,
    unreadable_changes,
    with_views_of_files,
)
from clwl_spark.analyses.review.result import (
    ACCEPT_FILE,
    Acceptance,
    BackOut,
    Review,
    combined,
    patterns_in,
)
from clwl_spark.analyses.review.review import Change, Criteria, review_change
from clwl_spark.analyses.review.scripts import (
    ScriptRun,
    Scripts,
    UnknownTargetError,
    run_scripts,
    with_rejections,
)
from clwl_spark.analyses.review.unread import hidden_changes, unread_changes
from clwl_spark.checks.findings import rank
from clwl_spark.errors import InputError, UsageError, first_names
from clwl_spark.filesystem.git import at_revision
from clwl_spark.logs import ignore_progress
from clwl_spark.mq.read.owners import observer_notes
from clwl_spark.mq.read.records import Reject
from clwl_spark.mq.read.texts import FileReading, read_states
from clwl_spark.mq.read.uniform import parse_members
from clwl_spark.mq.vocabulary import SnapshotStatus
from clwl_spark.paths.changes.apply import with_current_views
from clwl_spark.paths.changes.effect import Effect
from clwl_spark.paths.model import Put
from clwl_spark.paths.network import Network, network_of
from clwl_spark.render.output_files import write_whole
from clwl_spark.render.review import review_junit
from clwl_spark.rows import Row
from clwl_spark.services.cached import SNAPSHOT_TABLES, cached, recorded_puts
from clwl_spark.services.context import Context, TableAccess
from clwl_spark.snapshots.input_files import definitions_in, read_files, sources_of
from clwl_spark.snapshots.project import absolute, environments_of, find_project, project_of
from clwl_spark.snapshots.table_source import MemoryTables
from clwl_spark.store.lake import Lake
from clwl_spark.tables import INGEST_REJECTS, MESSAGES, SNAPSHOTS, XMITQ_LINKS
from clwl_spark.tables import columns as c
from clwl_spark.text.lists import listed
from clwl_spark.traffic.load import read_files as read_traffic
from clwl_spark.traffic.model import FileOptions
from clwl_spark.traffic.options import reading_of
from clwl_spark.traffic.tabular.containers import PlainFile

FOOTPRINT: Final = TableAccess(scans_messages=True, needs=SNAPSHOTS.name)


@dataclass(frozen=True, slots=True)
class ReviewOptions:
    """The options of `clwl review`. `before` and `after` are paths or snapshot names."""

    before: str | Path | None = None
    after: str | Path | None = None
    script: Sequence[Path] = ()
    base: str | None = None
    back_out: Path | None = None
    accept: Sequence[str] = ()
    accept_file: Path | None = None
    allow_unknown: bool = False
    assertions: Sequence[Path] = ()
    traffic: Sequence[Path] = ()
    junit: Path | None = None
    observer: str | None = None
    encoding: str | None = None
    member: Sequence[str] = ()

    def __post_init__(self) -> None:
        if "" in (self.before, self.after, self.base):
            raise UsageError("BEFORE, AFTER and --base cannot be blank")
        if sum(map(bool, (self.after, self.script, self.base))) != 1 or not (
            self.before or self.script
        ):
            raise UsageError(
                "specify the change in exactly one way: BEFORE AFTER, or BEFORE --script PATH, or "
                "FOLDER --base REVISION"
            )
        for path in filter(None, (self.before, self.after, *self.script)):
            if self.back_out and self.back_out.resolve().is_relative_to(Path(str(path)).resolve()):
                raise UsageError(
                    f"--back-out {self.back_out} is inside {path}, where it would be read as "
                    "input. Choose another folder"
                )


class _Side(NamedTuple):
    network: Network
    rejects: Sequence[Reject]
    files: Version | None = None
    accepted: Sequence[str] = ()
    is_quarantined: bool = False


def review(context: Context, options: ReviewOptions) -> Review:
    """Review a change, and write the back-out and the JUnit file if the options name them."""
    criteria = Criteria(
        context.ladder(),
        _traffic(context, options.traffic),
        assertions=load_assertions(options.assertions) if options.assertions else (),
        allow_unknown=options.allow_unknown,
        wants_back_out=options.back_out is not None,
    )
    given = [*options.accept, *(patterns_in(options.accept_file) if options.accept_file else ())]
    texts = script_texts(options.script, options.encoding)
    sides = _sides(context, options)
    if options.script:
        given += (y for x in options.script for y in _accepted_in(x))
        changes = _scripted_in_each(sides, texts, options.observer)
    else:
        changes = {name: _between(*own) for name, own in sides.items()}
    before, *later = next(iter(sides.values()))
    inherited = (later[0] if later else before).accepted
    given += (x for x in inherited if x not in before.accepted)
    criteria = replace(criteria, acceptance=Acceptance(given, inherited))
    result = combined({name: review_change(x, criteria) for name, x in changes.items()})
    if later and before.files and later[0].files:
        concerns, notes = unread_changes(before.files.part.tree, later[0].files.part.tree)
        concerns = sorted([*result.concerns, *concerns], key=rank)
        result = replace(result, concerns=concerns, notes=[*notes, *result.notes])
    if options.back_out and result.back_out:
        _write(result.back_out, options.back_out)
    if options.junit:
        write_whole(options.junit, review_junit(result), "--junit")
    return result


def review_text(
    context: Context,
    scripts: Mapping[str, str],
    snapshot: str | None = None,
    *,
    qmgr: str | None = None,
    accept: Sequence[str] = (),
) -> Review:
    """Review MQSC against a snapshot, and build its back-out. No file is read or written.

    Args:
        context: the lake. Its messages rank the findings.
        scripts: a name such as QM1.mqsc -> its text.
        snapshot: by default, the latest valid one.
        qmgr: where the scripts run, unless their text names a queue manager.
        accept: as for --accept.
    """
    if not any(x.strip() for x in scripts.values()):
        raise InputError("the script is empty; enter at least one MQSC command")
    try:
        change = _scripted(_stored(context, snapshot), scripts, qmgr)
    except UnknownTargetError as error:  # Its advice is about files and options.
        file, name, hint = error.args
        if name == Path(file).stem:
            raise InputError("specify the queue manager that the script runs on") from error
        raise InputError(f"there is no queue manager {name}; {hint}") from error
    criteria = Criteria(
        context.ladder(), _traffic(context), Acceptance(accept), wants_back_out=True
    )
    return review_change(change, criteria)


def review_snapshots(context: Context, before: str, after: str) -> Review:
    """Review the difference between two snapshots. The names are never taken as paths."""

    def compute() -> Review:
        change = _between(_stored(context, before), _stored(context, after))
        return review_change(change, Criteria(context.ladder(), _traffic(context)))

    key = ("review", before, after, context.settings.exit, context.semantics())
    return cached(context, key, (*SNAPSHOT_TABLES, MESSAGES.name, XMITQ_LINKS.name), compute)


def _sides(context: Context, options: ReviewOptions) -> dict[str, list[_Side]]:
    """Return the earlier and, unless there is a script, the later side of each environment."""
    snapshots = context.source.in_memory(SNAPSHOTS.name)[c.SNAPSHOT_ID].to_pylist()
    if options.before is None and not snapshots:
        raise UsageError("--script needs the current definitions: specify their folder, or --lake")
    names = [options.before, *([] if options.script else [options.after or options.before])]
    stored: dict[int, _Side] = {}
    trees: list[Tree] = []
    accepted = []
    for at, name in enumerate(names):
        if name is None or (
            snapshots and not options.base and (name in snapshots or not Path(name).exists())
        ):
            stored[at] = _stored(context, None if name is None else str(name))
        else:
            tree, patterns = _tree(
                options, Path(name), trees[0] if trees else None, is_before=not at
            )
            trees.append(tree)
            accepted.append(patterns)
    found = environments(trees) if trees else {"": []}
    if stored and len(found) > 1:
        raise InputError(
            f"{trees[0].root} has the environments {listed(found)}, but a snapshot has only one. "
            "Specify the folder of one environment"
        )
    sides = {}
    for environment, parts in found.items():
        versions: list[Version] = []
        for part in parts:
            versions.append(Version(part, "after" if versions else "before"))
            versions[-1].build(versions[0] if versions[1:] else None)
        own = (_of_files(context, x, y) for x, y in zip(versions, accepted, strict=True))
        sides[environment] = [stored.get(at) or next(own) for at in range(len(names))]
    for at, tree in enumerate(trees):
        is_used = any(x.states or x.error for x in tree.readings)
        is_used |= any(x.states for y in found.values() for x in y[at].owners.readings)
        if not is_used and tree.actual == tree.root:
            rejects = [*(y for x in tree.readings for y in x.rejects), *tree.unreadable]
            why = next((f" ({x.file}:{x.line}: {x.reason})" for x in rejects), "")
            folder = tree.root if tree.root.name else absolute(tree.root)
            raise InputError(
                f"no queue manager's definitions were found in {folder}{why}. Provide MQSC "
                "scripts, dmpmqcfg dumps or DISPLAY output, with --observer if they name no queue "
                "manager"
            )
    return sides


def _tree(
    options: ReviewOptions, path: Path, earlier: Tree | None, *, is_before: bool
) -> tuple[Tree, list[str]]:
    """Read one side's files, and its accepted names."""
    revision = options.base if is_before else None
    latest = Path(options.after or path) if is_before else path
    project = find_project(latest if latest.exists() else path)
    within = project.root if project.entries else None
    with at_revision(path, revision, within) if revision else nullcontext(path) as actual:
        tree, own = Tree(path, actual), None if revision else find_project(path)
        if not own or (project.entries and own.root != project.root):
            depth = len(absolute(latest).parts) - len(project.root.parts)
            project = project.for_earlier_version(absolute(actual.joinpath(*[".."] * depth)))
        elif not project.entries:
            project = own
        if actual.exists() or not revision:
            hidden = hidden_mqsc(actual)
            sources = definitions_in([actual], options.observer, options.encoding, project, hidden)
            tree.read(replace(sources, members=parse_members(options.member)), earlier)
        return tree, _accepted_in(actual)


def _of_files(context: Context, version: Version, accepted: Sequence[str]) -> _Side:
    lake = context.source
    tables = {**version.tables, XMITQ_LINKS.name: lake.in_memory(XMITQ_LINKS.name)}
    network = network_of(MemoryTables(lake.spark, tables=tables), version.snapshot_id)
    return _Side(network, version.rejects, version, accepted)


def _stored(context: Context, name: str | None) -> _Side:
    snapshot_id = context.snapshot(name)
    version = context.cache(PlanCache).current(context.source) if context.is_long_lived else None
    held = version.snapshot(context.source, snapshot_id) if version else context.source
    return _stored_side(context, network_of(held, snapshot_id))


def _stored_side(context: Context, network: Network) -> _Side:
    def rows(table: str) -> list[Row]:
        return [*context.source.in_memory(table, c.SNAPSHOT_ID, [network.snapshot_id]).to_pylist()]

    rejects = [
        Reject(x["file"], x["line"], x["text"] or "", x["reason"])
        for x in rows(INGEST_REJECTS.name)
    ]
    is_quarantined = any(x[c.STATUS] == SnapshotStatus.QUARANTINED for x in rows(SNAPSHOTS.name))
    return _Side(network, rejects, is_quarantined=is_quarantined)


def simulated_change(context: Context, effect: Effect, run: ScriptRun | None) -> Change:
    """Describe a what-if for review. Without `run`, it compares two stored snapshots."""
    before = _stored_side(context, effect.before.network)
    after = before if run else _stored_side(context, effect.changed)
    return Change(
        before.network,
        effect.changed,
        run.statements if run else (),
        run.concerns if run else unreadable_changes(before.rejects, after.rejects, ()),
        is_scripted=run is not None,
        rejects=(before.rejects, after.rejects),
        is_quarantined=not run and after.is_quarantined,
    )


def _between(before: _Side, after: _Side) -> Change:
    changed, current = [], after.network.snapshot
    if before.files and after.files:
        changed = changed_statements(before.files, after.files)
        current = with_views_of_files(before.network.snapshot, current, (before.files, after.files))
    else:
        current = with_current_views(before.network.snapshot, current)
    concerns = unreadable_changes(before.rejects, after.rejects, changed)
    concerns = with_rejections(concerns, before.network, after.network, changed)
    notes = _notes(before.rejects, after.files)
    new: set[str] = set()
    if before.files and after.files:
        new = new_qmgrs(before.files, after.files)
        concerns += hidden_changes(before.files.part, after.files.part)
    if before.files and not before.files.states():
        notes.append("The earlier version has none of these definitions, so all are new.")
    return Change(
        before.network,
        Network(current, after.network.stated),
        changed,
        concerns,
        notes=notes,
        rejects=(before.rejects, after.rejects),
        is_quarantined=after.is_quarantined,
        new_qmgrs=frozenset(new),
    )


def _scripted_in_each(
    sides: Mapping[str, Sequence[_Side]], scripts: Scripts, observer: str | None
) -> dict[str, Change]:
    """Run each script in its own environment, or else in all that have its queue manager."""
    shown = {x: {*Path(x).parent.parts, *re.split(r"[-_.]", Path(x).name)} for x in scripts}
    places = environments_of(scripts)
    places |= {x: min(named) for x in scripts if (named := shown[x] & sides.keys() - {""})}
    places |= {x: y.environment for x, y in scripts.entries.items() if y.environment}
    if "" in sides and len({*places.values()}) > 1:
        raise InputError(
            f"the scripts are for the environments {listed(places.values())}. Review those of one"
        )
    changes, errors, unused = {}, [], {*scripts}
    for name, (before,) in sides.items():
        own = [x for x in scripts if not name or places.get(x, name) == name]
        try:
            if own:
                changes[name] = _scripted(before, scripts.only(own), observer)
                unused -= {*own}
        except UnknownTargetError as error:
            errors.append(error)
    for file in sorted(unused):
        raise (
            errors[0] if errors else InputError(f"{file} is for an environment without definitions")
        )
    return changes


def _scripted(before: _Side, texts: Mapping[str, str], observer: str | None) -> Change:
    run = run_scripts(before.network, texts, observer)
    notes = _notes(before.rejects, before.files)
    notes += _skipped(texts.skipped) if isinstance(texts, Scripts) else ()
    if len(texts) > 1:
        notes.append(f"The scripts were checked in this order: {first_names([*texts])}.")
    after = Network(run.snapshot, before.network.stated)
    omitted = {
        x.key for x in run.statements if not x.is_stored and x.words[0] in ("DEFINE", "ALTER")
    }
    return Change(
        before.network,
        after,
        run.statements,
        run.concerns,
        is_scripted=True,
        notes=notes,
        rejects=(before.rejects, before.rejects),
        existing=before.files.definitions(omitted) if before.files else {},
    )


def _notes(old_rejects: Sequence[Reject], files: Version | None) -> list[str]:
    notes = []
    if files:
        tree, owners = files.part
        inferred = (*owners.notes, *observer_notes(owners.readings, tree.sources.observer))
        notes = [*(f"{x[0].upper()}{x[1:]}." for x in inferred), *_skipped(tree.skipped)]
    if places := [f"{x.file}:{x.line}" for x in old_rejects]:
        notes.append(f"Already unreadable before the change: {first_names(places)}.")
    return notes


def _skipped(reasons: Mapping[str, str]) -> list[str]:
    files = {why: [x for x in reasons if reasons[x] == why] for why in reasons.values()}
    return [f"Skipped ({why}): {first_names(own)}." for why, own in files.items()]


def script_texts(scripts: Sequence[Path], encoding: str | None = None) -> Scripts:
    """Read the scripts in some files and folders, by file name."""
    texts = Scripts()

    def keep(text: str, name: str, _observer: str | None) -> FileReading:
        if Path(name) in scripts or not is_foreign(text, read_states(text, name, "QM")):
            texts[name], texts.entries[name] = text, project_of(sources.projects, name).entry(name)
        elif text.strip():
            texts.skipped[name] = "not MQSC"
        return FileReading(name, (), ())

    if scripts:
        sources = replace(definitions_in(scripts, None, encoding), parse=keep)
        texts.skipped |= {x.file: x.why for x in sources.skipped}
        unread = [
            (y.file, y.reason) for x in read_files(sources, ignore_progress) for y in x.rejects
        ]
        for file, why in (*unread, *((x.file, x.why) for x in sources.passed)):
            raise InputError(f"the script {file} is {why}")
        if not any(x.strip() for x in texts.values()):
            raise InputError(f"--script {sources.named} contains no MQSC")
    return texts


def _accepted_in(path: Path) -> list[str]:
    file = (path.parent if path.is_file() else path) / ACCEPT_FILE
    return patterns_in(file) if file.exists() else []


def _traffic(context: Context, paths: Sequence[Path] = ()) -> Mapping[Put, float]:
    lake = context.source
    stored = recorded_puts(context)
    if not paths:
        return stored
    # Times do not matter here, so those without a zone need not be rejected.
    how = FileOptions(reading=reading_of(None, "UTC", None))
    files = [PlainFile(str(x), x) for x in sources_of(paths).files]
    loaded = puts_in_files(
        lake.spark, read_traffic(Lake.of(MemoryTables(lake.spark, {})), files, how)
    )
    if not loaded:
        raise InputError("--traffic contains no messages; clwl load --dry-run shows why")
    return {x: stored.get(x, 0) + loaded[x] for x in (*stored, *loaded)}


def _write(back_out: BackOut, folder: Path) -> None:
    # MQ also writes & for / in the names of its folders.
    files = {folder / f"{x.replace('/', '&')}.mqsc": text for x, text in back_out.scripts.items()}
    for old in folder.glob("*.mqsc"):
        if not old.is_file() or old.read_text("utf-8", "replace") != files.get(old):
            raise UsageError(
                f"--back-out {folder} already has {old.name}, which is not this change's back-out. "
                "Remove it, or choose another folder"
            )
    for file, text in files.items():
        write_whole(file, text, "--back-out")
