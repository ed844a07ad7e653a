"""Ports for the servers that tests start."""

import socket

HOST = "127.0.0.1"
PORTS = range(12_000, 22_000)
"""Below those that a kernel hands out unasked (from 32,768 on Linux, 49,152 elsewhere).

A server binds its port seconds after it was chosen; till then any connection may get one of those.
"""
_claims: list[socket.socket] = []


def free_port() -> int:
    """A TCP port of the loopback that nobody has, and that no other test gets.

    This process keeps the UDP port of the same number: a claim that others see and a kill ends.
    """
    for port in PORTS:
        claim = socket.socket(type=socket.SOCK_DGRAM)
        try:
            claim.bind((HOST, port))
            with socket.socket() as probe:
                probe.bind((HOST, port))
        except OSError:
            claim.close()
        else:
            _claims.append(claim)
            return port
    raise OSError(f"no port is free in {PORTS}")
