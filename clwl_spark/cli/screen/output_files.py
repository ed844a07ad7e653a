"""The files that commands write: standalone HTML pages, and atomic writes."""

import os
from contextlib import suppress
from pathlib import Path

from clwl_spark.errors import CannotWriteError, UsageError, is_full_disk
from clwl_spark.spark.filesystem.files import store_error, write_over
from clwl_spark.spark.filesystem.locations import Location, StorePath


def html_page(title: str, style: str, body: str) -> str:
    """Return a whole HTML page with inline styles, which runs no script and fetches nothing.

    The caller escapes `title` and `body`.
    """
    return (
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>{title}</title><style>{style}</style></head>"
        f"<body><main>{body}</main></body></html>\n"
    )


def write_output_file(file: Path, text: str, option: str) -> None:
    """Write a file atomically, and create its folder. A pipe or a device is written directly.

    `option` is the command-line option that named the file, for errors.

    Raises:
        CannotWriteError: the disk is full.
        UsageError: the file cannot be written.
    """
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        if file.exists() and not file.is_file():
            file.write_text(text, encoding="utf-8")
        else:
            _replace_atomically(file.resolve(), text)
    except OSError as error:
        problem = f"{option} {file}: {error.strerror}"
        if is_full_disk(error):
            raise CannotWriteError(
                f"cannot write {problem}. Free some disk space and try again"
            ) from error
        raise UsageError(f"cannot write {problem}. Choose a path that you can write to") from error


def write_page(file: Location, html: str, option: str) -> None:
    """Write an HTML page atomically, locally or to an object store.

    `option` is the command-line option that named the file, for errors.
    """
    if not isinstance(file, StorePath):
        write_output_file(file, html, option)
        return
    try:
        write_over(file.uri, html, "text/html; charset=utf-8")
    except FileNotFoundError as error:  # The bucket does not exist.
        raise store_error(file.uri, error) from None


def _replace_atomically(file: Path, text: str) -> None:
    temporary = file.with_name(f".{file.name}.{os.getpid()}")
    try:
        temporary.write_text(text, encoding="utf-8")
        temporary.replace(file)
    finally:
        with suppress(OSError):
            temporary.unlink()
