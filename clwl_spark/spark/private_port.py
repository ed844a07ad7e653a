"""Keep other processes from connecting to a loopback port that this process listens on.

Sail serves only TCP, has no authentication, and runs any Python that a client sends. On Linux, a
socket filter on its listener drops connection requests, and needs no privileges. If our own client
has to reconnect, its source port is admitted, and TCP repeats the request within a few seconds.

Source: socket(7), SO_ATTACH_FILTER; proc_net(5).
"""

import ctypes
import os
import socket
import struct
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from clwl_spark.errors import SetupError
from clwl_spark.spark.signals import repeating_in_background

LOOPBACK: Final = "127.0.0.1"

_ADMIT_SECONDS: Final = 0.9
_PROBE_SECONDS: Final = 0.2
_ESTABLISHED, _SYN_SENT, _LISTEN = "01", "02", "0A"
_LOOPBACK_IN_PROC: Final = f"{struct.unpack('I', socket.inet_aton(LOOPBACK))[0]:08X}"
_SO_ATTACH_FILTER: Final = 26
_LOAD_WORD, _LOAD_HALF, _JUMP_IF_EQUAL, _RETURN = 0x20, 0x28, 0x15, 0x06
_SOURCE_ADDRESS: Final = -0x100000 + 12
"""SKF_NET_OFF plus the offset in the IP header. Plain offsets start at the TCP header."""


class _Socket(NamedTuple):
    port: int
    state: str
    uid: int
    inode: str


def can_close_ports() -> bool:
    """Return whether `private_port` works here. It needs Linux with socket filters."""
    if sys.platform != "linux" or not Path("/proc/self/net/tcp").exists():
        return False
    try:
        with socket.socket() as trial:
            _admit(trial, [])
    except OSError:
        return False
    return True


@contextmanager
def private_port(port: int) -> Iterator[None]:
    """Let only this process connect to a loopback port during the block, where Linux allows.

    Raises:
        SetupError: another user connected before the filter was in place.
    """
    with ExitStack() as stack:
        with suppress(OSError, LookupError):  # Only a requested engine runs without the filter.
            inodes = [x.inode for x in _sockets(port) if x.state == _LISTEN]
            listener = socket.fromfd(
                _socket_descriptors()[inodes[0]], socket.AF_INET, socket.SOCK_STREAM
            )
            _admit(stack.enter_context(listener), [])

            def admit_own() -> None:
                _admit(listener, _connecting_ports(port, frozenset(_socket_descriptors())))

            stack.enter_context(repeating_in_background(admit_own, _ADMIT_SECONDS, (OSError,)))
            if any(x.state == _ESTABLISHED and x.uid != os.geteuid() for x in _sockets(port)):
                raise SetupError(
                    "another user connected to the embedded engine while it was starting, so clwl "
                    "stopped. Find out which program on this machine connects to local ports"
                )
        yield


def is_private(port: int) -> bool:
    """Return whether a loopback port ignores a trial connection, so its socket filter works."""
    try:
        socket.create_connection((LOOPBACK, port), _PROBE_SECONDS).close()
    except TimeoutError:
        return True
    return False


def _admit(listener: socket.socket, ports: Sequence[int]) -> None:
    """Attach a filter to a listening socket that drops all but these loopback source ports.

    Connections that were already accepted keep their own filter.
    """
    drop, accept = (_RETURN, 0, 0, 0), (_RETURN, 0, 0, -1)
    program = [
        (_LOAD_WORD, 0, 0, _SOURCE_ADDRESS),
        (_JUMP_IF_EQUAL, 1, 0, int.from_bytes(socket.inet_aton(LOOPBACK))),
        drop,
        (_LOAD_HALF, 0, 0, 0),
        *(step for port in ports for step in ((_JUMP_IF_EQUAL, 0, 1, port), accept)),
        drop,
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBi", *x) for x in program))
    header = struct.pack("HP", len(program), ctypes.addressof(code))
    listener.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, header)


@lru_cache(maxsize=4)  # Listing the machine's sockets is slow, so wait until ours have changed.
def _connecting_ports(port: int, inodes: frozenset[str]) -> list[int]:
    """Return the source ports from which this process is trying to connect to a local port."""
    return [x.port for x in _sockets(port) if x.state == _SYN_SENT and x.inode in inodes]


def _sockets(port: int) -> Iterator[_Socket]:
    """Yield a loopback port's listener and client sockets, also the IPv6 ones that gRPC uses."""
    address = f"{_LOOPBACK_IN_PROC}:{port:04X}"
    for table in filter(Path.exists, map(Path, ("/proc/self/net/tcp", "/proc/self/net/tcp6"))):
        for line in (x for x in table.read_text().splitlines() if address in x):
            _, local, remote, state, _, _, _, uid, _, inode, *_ = line.split()
            if state == _LISTEN or remote.endswith(address):
                yield _Socket(int(local[-4:], 16), state, int(uid), f"socket:[{inode}]")


def _socket_descriptors() -> dict[str, int]:
    found = {}
    for link in Path("/proc/self/fd").iterdir():
        with suppress(OSError):  # It was closed in the meantime.
            found[str(link.readlink())] = int(link.name)
    return {inode: x for inode, x in found.items() if inode.startswith("socket:")}
