"""A coverage-guided fuzz of what reads files: `make fuzz`; not run by pytest.

    python tests/support/suite/fuzz.py load --seconds 600 ../traffic
    python tests/support/suite/fuzz.py ingest --seconds 600 data/samples

The tests' own samples and the files of the folders are the start; libFuzzer changes them and keeps
what reaches new code. Whatever the bytes are, reading them ends within `SLOWEST_SECONDS`, and
`loading_laws`, `reading_laws` or `evidence_laws` hold. What is found becomes a case of
`test_any_file.py`, `test_bad_input.py` or `test_evidence.py`.
"""

import argparse
import gzip
import io
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

import atheris

with atheris.instrument_imports(
    include=[
        "clwl_spark.mq",
        "clwl_spark.lakehouse.load",
        "clwl_spark.mq.text",
        "clwl_spark.tools.diagnose",
    ]
):
    from lakehouse.load.loading_laws import check_loading
    from lakehouse.load.reader_samples import SAMPLES
    from mq.read.reading_laws import check_reading
    from tools.diagnose.evidence_laws import check_evidence

    from clwl_spark.mq.text.archives import ArchiveError, read_members
    from clwl_spark.mq.text.limits import LimitError
    from support.mq_output import evidence_texts

LONGEST = 20_000
SLOWEST_SECONDS = 20


def check_ingest(data: bytes) -> None:
    """Check the file, or each of its members. A damaged or excessive archive may be rejected."""
    try:
        files = [x.stream.read(LONGEST) for x in read_members(io.BytesIO(data), "f") if x.stream]
    except (ArchiveError, LimitError):
        return
    for file in files:
        check_reading(file)


def packed(data: bytes) -> list[bytes]:
    """The same file as gzip, zip and tar, and in UTF-16."""
    as_zip, as_tar = io.BytesIO(), io.BytesIO()
    with zipfile.ZipFile(as_zip, "w") as archive:
        archive.writestr("QM1", data)
    with tarfile.open(fileobj=as_tar, mode="w") as tar:
        entry = tarfile.TarInfo("QM1")
        entry.size = len(data)
        tar.addfile(entry, io.BytesIO(data))
    wide = data.decode(errors="replace").encode("utf-16")
    return [gzip.compress(data), as_zip.getvalue(), as_tar.getvalue(), wide]


LAWS = {"load": check_loading, "ingest": check_ingest, "diagnose": check_evidence}


def main() -> None:
    """Fuzz for as long as is asked for."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", choices=LAWS)
    parser.add_argument("folders", nargs="*", type=Path, help="files to start from")
    parser.add_argument("--seconds", type=int, default=600)
    options = parser.parse_intermixed_args()
    with tempfile.TemporaryDirectory() as corpus:
        files = [file for folder in options.folders for file in folder.rglob("*") if file.is_file()]
        starts = [*(x.read_bytes() for x in files), *SAMPLES.values()]
        if options.what == "diagnose":
            starts[:0] = [x.encode() for x in evidence_texts.SAMPLES]
        starts += [x for data in starts[:5] for x in packed(data[: LONGEST // 4])]
        for number, data in enumerate(starts):
            (Path(corpus) / f"{number:05d}").write_bytes(data[:LONGEST])
        limits = (
            f"-max_total_time={options.seconds}",
            f"-max_len={LONGEST}",
            f"-timeout={SLOWEST_SECONDS}",
        )
        atheris.Setup([sys.argv[0], *limits, corpus], LAWS[options.what])
        atheris.Fuzz()


if __name__ == "__main__":
    main()
