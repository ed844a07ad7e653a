"""Compressed files and archives, read as streams. Nothing is extracted under a member's name."""

import bz2
import gzip
import io
import lzma
import re
import shutil
import tarfile
import tempfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import IO, Any, Final, NamedTuple

from clwl_spark.errors import InputError
from clwl_spark.mq.text import limits
from clwl_spark.mq.text.limits import LimitError, format_limit

HEAD_BYTES: Final = 512
"""The number of leading bytes that `detect_container` needs."""
_SIGNATURES: Final = {
    "gzip": re.compile(rb"\x1f\x8b\x08"),
    "bzip2": re.compile(rb"BZh[1-9](?:1AY&SY|\x17rE8P)"),
    "xz": re.compile(rb"\xfd7zXZ\x00"),
    "zip": re.compile(rb"PK(?:\x03\x04|\x05\x06)"),
    "tar": re.compile(rb".{257}ustar(?:\x00|  \x00)", re.DOTALL),
}
_DECOMPRESSORS: Final[dict[str, Callable[[IO[bytes]], Any]]] = {
    "gzip": gzip.open,
    "bzip2": bz2.open,
    "xz": lzma.open,
}
_COMPRESSED_SUFFIX: Final = re.compile(r"\.(?:gz|gzip|bz2|xz)$", re.IGNORECASE)
_OFFICE_MEMBERS: Final = frozenset({"[Content_Types].xml", "META-INF/manifest.xml"})
_DAMAGE: Final = (
    OSError,
    EOFError,
    ValueError,
    RuntimeError,  # zipfile: an encrypted member or an unsupported method.
    zlib.error,
    lzma.LZMAError,
    tarfile.TarError,
    zipfile.BadZipFile,
)
_BLOCK: Final = 1 << 20


class ArchiveError(InputError):
    """An archive or compressed file is damaged, truncated or encrypted."""


class ArchiveMember(NamedTuple):
    """A file in an archive, named `dumps.zip/qm1.mqsc`, or `qm1.mqsc` if it was `qm1.mqsc.gz`.

    `stream` is readable until the next member is requested. It is None for a link or a device,
    which the caller should report as skipped.
    """

    name: str
    stream: IO[bytes] | None


def detect_container(head: bytes) -> str:
    """Identify gzip, bzip2, xz, zip or tar from a file's first bytes; '' = none of them."""
    return next((kind for kind, mark in _SIGNATURES.items() if mark.match(head)), "")


def read_members(file: IO[bytes], name: str) -> Iterator[ArchiveMember]:
    """Yield the files in a seekable archive or compressed file, opening nested archives too.

    A plain file yields itself, and so does an Office document, although it is a zip archive.
    Hidden members and the `__MACOSX` folder are left out.

    Raises:
        LimitError: an archive limit is exceeded. Reading a member's stream can raise it too.
        ArchiveError: the file is damaged. Reading a member's stream can raise it too.
    """
    yield from _Unpacker(file, name).unpack(file, name, 0)


@dataclass(slots=True)
class _Unpacker:
    """Opens the containers of one file and keeps the totals that the limits apply to."""

    file: IO[bytes]
    name: str
    count: int = 0
    expanded: int = 0

    def unpack(self, stream: IO[bytes], name: str, depth: int) -> Iterator[ArchiveMember]:
        head = stream.read(HEAD_BYTES)
        kind = detect_container(head)
        if depth:
            stream = io.BufferedReader(_PrefixedStream(head, stream.read), _BLOCK)
        else:
            stream.seek(0)
        if not kind:
            yield ArchiveMember(_COMPRESSED_SUFFIX.sub("", name) if depth else name, stream)
        elif depth == limits.ARCHIVE_NESTING:
            raise self._limit_error(f"{limits.ARCHIVE_NESTING} nested archives")
        elif kind == "tar":
            yield from self._unpack_tar(stream, name, depth + 1)
        elif kind == "zip":
            yield from self._unpack_zip(stream, name, depth + 1)
        else:
            with _DECOMPRESSORS[kind](stream) as contents:
                yield from self.unpack(self._guard_stream(contents, name), name, depth + 1)

    def _unpack_tar(self, stream: IO[bytes], name: str, depth: int) -> Iterator[ArchiveMember]:
        with _reporting_damage(name), tarfile.open(fileobj=stream, mode="r|") as archive:
            for entry in archive:
                path = self._register_member(name, entry.name)
                if path and not entry.isdir():
                    contents = archive.extractfile(entry) if entry.isfile() else None
                    if contents is None:
                        yield ArchiveMember(path, None)
                    else:
                        # Only a sparse member is larger than its part of the archive.
                        guarded = self._guard_stream(contents, path, counts=entry.issparse())
                        yield from self.unpack(guarded, path, depth)
            # tarfile takes a missing or damaged header for the end of the archive.
            rest = iter(lambda: archive.fileobj.read(_BLOCK), b"")
            blank = [not block.strip(b"\0") for block in rest]
            if not blank or not all(blank):
                raise tarfile.ReadError(
                    "the tar file is truncated: it has no end-of-archive marker"
                )

    def _unpack_zip(self, stream: IO[bytes], name: str, depth: int) -> Iterator[ArchiveMember]:
        with _seekable(stream) as file, _reporting_damage(name), zipfile.ZipFile(file) as archive:
            entries = sorted(archive.infolist(), key=lambda entry: entry.header_offset)
            paths = [self._register_member(name, entry.filename) for entry in entries]
            declared = sum(entry.file_size for entry in entries)
            self._check_size(declared, sum(entry.compress_size for entry in entries))
            if not _OFFICE_MEMBERS.isdisjoint(archive.namelist()):
                file.seek(0)
                yield ArchiveMember(name, file)
                return
            for entry, path in zip(entries, paths, strict=True):
                if path and not entry.filename.endswith("/"):  # is_dir fails on an empty name.
                    # By name, the error for an encrypted member is readable.
                    with archive.open(entry.filename if entry.flag_bits & 1 else entry) as contents:
                        yield from self.unpack(self._guard_stream(contents, path), path, depth)

    def _register_member(self, archive: str, member: str) -> str:
        """Count an archive member against the limit, and return its path; '' if it is hidden."""
        self.count += 1
        if self.count > limits.ARCHIVE_MEMBERS:
            raise self._limit_error(f"{limits.ARCHIVE_MEMBERS:,} members")
        printable = member.encode(errors="replace").decode().replace("\\", "/")
        parts = [part for part in PurePosixPath(printable).parts if part.strip("/.")]
        is_hidden = any(part.startswith((".", "__MACOSX")) for part in parts)
        return "" if is_hidden else "/".join([archive, *parts])

    def _guard_stream(self, contents: IO[bytes], name: str, *, counts: bool = True) -> IO[bytes]:
        def read(size: int) -> bytes:
            with _reporting_damage(name):
                data = contents.read(size)
            if counts:
                self.expanded += len(data)
                self._check_size(self.expanded, self.file.tell())
            return data

        return io.BufferedReader(_PrefixedStream(b"", read))

    def _check_size(self, expanded: int, compressed: int) -> None:
        if expanded > limits.EXPANDED_BYTES:
            raise self._limit_error(f"{format_limit(limits.EXPANDED_BYTES)} when expanded")
        if expanded > max(limits.EXPANSION_FREE_BYTES, limits.EXPANSION_RATIO * compressed):
            raise self._limit_error(f"{limits.EXPANSION_RATIO} times its size when expanded")

    def _limit_error(self, limit: str) -> LimitError:
        return LimitError(
            f"the archive {self.name} exceeds the limit of {limit}; if you trust it, unpack it "
            "yourself and pass the folder"
        )


class _PrefixedStream(io.RawIOBase):
    """A stream of bytes that were already read, followed by those from a read function."""

    def __init__(self, head: bytes, read: Callable[[int], bytes]) -> None:
        self._head, self._read = head, read

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:  # noqa: ANN401  (any writable buffer)
        size = min(len(buffer), _BLOCK)
        data, self._head = self._head[:size] or self._read(size), self._head[size:]
        buffer[: len(data)] = data
        return len(data)


@contextmanager
def _seekable(stream: IO[bytes]) -> Iterator[IO[bytes]]:
    """Copy a stream to a temporary file if needed, because a zip directory is at the end."""
    if stream.seekable():
        yield stream
        return
    with tempfile.TemporaryFile(prefix="clwl-") as copy:
        shutil.copyfileobj(stream, copy, _BLOCK)
        yield copy


@contextmanager
def _reporting_damage(name: str) -> Iterator[None]:
    try:
        yield
    except _DAMAGE as error:
        raise ArchiveError(
            f"{name} cannot be unpacked: {error}; copy or create the archive again"
        ) from error
