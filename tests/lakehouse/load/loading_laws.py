"""What holds of loading any bytes whatever."""

from pathlib import Path
from zoneinfo import ZoneInfo

from clwl_spark.lakehouse.load.loaded.contents import LoadedContents
from clwl_spark.lakehouse.load.model import FileOptions
from clwl_spark.lakehouse.load.read.file_reading import read_new_content
from clwl_spark.lakehouse.load.read.record_files import read_record_files
from clwl_spark.lakehouse.load.records.trace_puts import derive_traced_puts
from clwl_spark.lakehouse.load.tabular.containers import PlainFile
from clwl_spark.mq.text.limits import LimitError
from clwl_spark.tables import TABLES
from clwl_spark.tables.puts.cells import ReadOptions

OPTIONS = FileOptions(reading=ReadOptions("QM9", ZoneInfo("UTC")))
FILE = PlainFile("folder/file", Path("folder/file"))
NOTHING = LoadedContents()


def read(data, known=NOTHING, options=OPTIONS):
    """What `clwl load` reads of a file with these bytes; its rows by table, as they are written."""
    found = read_new_content(data, 0, FILE, known, options)
    if found.is_loaded:
        return None, []
    traces = derive_traced_puts(read_record_files([found], lambda *_: None), [found.name])
    told = [("messages", traces.messages), ("observed_routes", traces.routes)]
    return found, [*found.rows.items(), *((x, y) for x, y in told if y.num_rows)]


def check_loading(data):
    """Read bytes as a file, and as one that grew, and fail where a law is broken.

    Reading raises nothing, reads the same twice, gives rows that have the types of their tables,
    and says of each piece that it cannot use where it is and why. What is loaded is known, but for
    a last line without an end that was set aside, which may mean something when it stands alone.
    A file past a limit is the one exception that may be raised.
    """
    try:
        return _check_growing(data)
    except LimitError:
        return None


def _check_growing(data):
    found = _check(data)
    if found is not None and found.has_valid_content:
        again, rows = read(data, _known(found))
        is_line_of_end = again is not None and len(again.rows.get("messages", ())) <= 1
        assert not rows or is_line_of_end
    half = data[: len(data) // 2]
    before, _ = read(half)
    if before is not None and before.has_valid_content:
        _check(data, _known(before))
    return found


def _known(found):
    return LoadedContents({found.size: frozenset([found.part.content])})


def _check(data, known=NOTHING):
    found, tables = read(data, known)
    again, same_tables = read(data, known)
    assert tables == same_tables
    if found is None:
        return None
    assert (found.rejects, found.needless) == (again.rejects, again.needless)
    assert all(x.encode() for x in found.needless)
    for name, rows in tables:
        table = TABLES[name]
        assert rows.schema.equals(table.arrow(table.names))
        rows.validate(full=True)
    for reject in found.rejects:
        assert reject.reason.strip()
        assert len(bytes.fromhex(reject.hash)) in (0, 32)
        assert reject.reason.encode()
        assert 0 <= reject.line <= len(data) + 1
    return found
