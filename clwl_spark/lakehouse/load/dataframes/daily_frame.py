"""Load a DataFrame as the daily job's records, with the options and the summary of files."""

from clwl_spark.lakehouse.load.dataframes.fingerprint import SOURCE
from clwl_spark.lakehouse.load.dataframes.user_frames import load_frame
from clwl_spark.lakehouse.load.inputs.record_sources import NothingLoadedError
from clwl_spark.lakehouse.load.model import FileOptions, LoadWarning
from clwl_spark.lakehouse.load.read.record_files import TraceNotes
from clwl_spark.lakehouse.load.summary import LoadSummary
from clwl_spark.lakehouse.store.lake import Lake
from clwl_spark.rows import without_empty
from clwl_spark.spark.user_frames import Frame
from clwl_spark.tables import MESSAGES


def load_daily_frame(lake: Lake, messages: Frame, options: FileOptions) -> LoadSummary:
    """Load a DataFrame with `load_frame`, and return the summary that a file would have.

    Raises:
        NothingLoadedError: the DataFrame has no puts.
    """
    loaded = load_frame(
        lake,
        messages,
        fields=options.fields,
        kept=options.kept,
        keep_repeated=options.keep_repeated,
        reading=options.reading,
        equal_puts=options.equal_puts,
    )
    if not (loaded.messages or loaded.repeated or loaded.already_loaded):
        raise NothingLoadedError("the DataFrame has no puts. Check the query that supplies it")
    return LoadSummary(
        # The DataFrame counts as one file, which is either new or known.
        files=int(not loaded.already_loaded),
        known=int(loaded.already_loaded),
        rows={MESSAGES.name: loaded.messages},
        rejects=tuple(loaded.rejects),
        late=loaded.late,
        trace=TraceNotes(repeated=loaded.repeated),
        written=not loaded.already_loaded,
        unused=without_empty({SOURCE: loaded.unused}),
        warnings=tuple(LoadWarning(SOURCE, 0, message) for message in loaded.warnings),
        reused=loaded.reused,
        renumbered=loaded.renumbered,
        loads={SOURCE: str(loaded.load_id)},
    )
