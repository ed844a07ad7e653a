"""Files written by hand are read whole, or refused in words; none is waited for."""

import errno
import os

import pytest

from clwl_spark.errors import UsageError
from clwl_spark.mq.text.small_files import read_small_text, read_toml


@pytest.fixture
def file(tmp_path):
    return tmp_path / "own.toml"


def test_the_limit_is_of_bytes_and_a_file_may_reach_it(file):
    file.write_bytes("\u00e4\r\n".encode())
    assert read_small_text(file, 4) == "\u00e4\n"
    with pytest.raises(OSError, match="longer than 3 bytes") as raised:
        read_small_text(file, 3)
    assert raised.value.errno == errno.EFBIG


def test_a_link_is_followed_but_not_to_a_pipe(file, tmp_path):
    target = tmp_path / "target"
    file.symlink_to(target)
    target.write_text("a = 1")
    assert read_toml(file) == ({"a": 1}, "a = 1")
    target.unlink()
    os.mkfifo(target)
    with pytest.raises(OSError, match="a pipe or a device"):
        read_small_text(file)


def test_a_byte_order_mark_is_no_part_of_the_text(file):
    file.write_text("a = 1", "utf-8-sig")
    assert read_toml(file) == ({"a": 1}, "a = 1")


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-be", "utf-32"])
def test_toml_is_read_in_any_usual_encoding(file, encoding):
    file.write_text("a = '\u00e4'\r\n", encoding)
    assert read_toml(file)[0] == {"a": "\u00e4"}


def test_toml_in_another_encoding_is_rejected(file):
    file.write_text("a = '\u00e4'\r\n", "cp1252")
    with pytest.raises(UsageError, match="save it as UTF-8"):
        read_toml(file)


def test_an_endless_dotted_key_is_rejected(file):
    file.write_text("a" + ".a" * 400_000 + " = 1")
    with pytest.raises(UsageError, match="nested deeper"):
        read_toml(file)


def test_an_empty_file_has_no_values(file):
    file.touch()
    assert read_toml(file) == ({}, "")


@pytest.mark.parametrize(
    ("name", "why"),
    [
        ("missing.toml", os.strerror(errno.ENOENT)),
        ("", "not a regular file"),
        ("x" * 300, os.strerror(errno.ENAMETOOLONG)),
    ],
    ids=["missing", "folder", "too long a name"],
)
def test_a_path_that_cannot_be_read_is_named_with_why(tmp_path, name, why):
    with pytest.raises(UsageError) as raised:
        read_toml(tmp_path / name)
    assert str(raised.value) == f"{tmp_path / name}: {why}; specify a TOML file"


@pytest.mark.parametrize(
    "data",
    [b"a = 1\na = 2", b"a = " + b"1" * 5_000],
    ids=["a key twice", "a number without end"],
)
def test_what_is_not_toml_is_said_to_be_none(file, data):
    file.write_bytes(data)
    with pytest.raises(UsageError, match=r"own\.toml is not valid TOML: "):
        read_toml(file)


@pytest.mark.parametrize(("opening", "closing"), [("[", "]"), ("{a=", "}")])
def test_a_value_may_lie_fifty_deep(file, opening, closing):
    file.write_text(f"a = {opening * 49}1{closing * 49}")
    assert list(read_toml(file)[0]) == ["a"]
    file.write_text(f"a = {opening * 50}1{closing * 50}")
    with pytest.raises(UsageError, match="nested deeper"):
        read_toml(file)
