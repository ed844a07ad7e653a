"""Invented error logs and browsed messages, in each layout that `clwl diagnose` reads."""

import json
import textwrap
from datetime import UTC, datetime, timedelta

START = datetime(2026, 3, 31, 23, 50, tzinfo=UTC)
LAYOUTS = ("new", "old", "json", "container")
_HOST = "depot (192.0.2.7) (1414)"
_MESSAGES = {
    "AMQ9002I": ("Channel '{c}' starts.", "", ("{c}",), ()),
    "AMQ9001I": ("Channel '{c}' is done.", "Host '{h}'.", ("{c}", "{p}", "{h}"), ()),
    "AMQ9528W": ("Channel '{c}' was stopped.", "", ("{c}",), ()),
    "AMQ9999E": ("Channel '{c}' to '{h}' failed.", "Process {p}.", ("{c}", "{p}", "{h}"), ()),
    "AMQ9202E": (
        "L'hôte '{h}' n'est pas là.",
        "Code 111 (X'6F').",
        ("{h}", "TCP/IP", "{c}"),
        (111,),
    ),
    "AMQ9208E": ("No data from '{h}'.", "Code 104 (X'68').", ("{h}", "TCP/IP"), (104,)),
    "AMQ9526E": ("Folgefehler in Kanal '{c}'.", "Nummer 77 statt 5.", ("{c}",), (77, 5)),
    "AMQ9998E": ("Something new.", "", (), ()),
    "AMQ5026I": ("A listener runs.", "", (), ()),
}
_ADVICE = textwrap.fill("A real entry has several lines of advice here, like this. " * 5, 78)


def entry(message_id, channel="TO.DEPOT", minute=0, layout="new", qmgr="SHOP", pid=7):
    text, explanation, comments, numbers = _MESSAGES[message_id]
    text, explanation, *comments = (
        x.format(c=channel, h=_HOST, p=pid) for x in (text, explanation, *comments)
    )
    at = START + timedelta(minutes=minute)
    utc = f"{at:%Y-%m-%dT%H:%M:%S}.000Z"
    inserts = {f"ArithInsert{n}": x for n, x in enumerate(numbers, 1)}
    inserts |= {f"CommentInsert{n}": x for n, x in enumerate(comments, 1)}
    written = [f"{name}({x})" for name, x in inserts.items()]
    if layout == "container":
        return f"{utc} {message_id}: {text} [{', '.join(written)}]\n"
    if layout == "json":
        fields = {"messageId": message_id, **{x[0].lower() + x[1:]: y for x, y in inserts.items()}}
        fields |= {"datetime": utc, "serverName": qmgr, "processId": str(pid), "threadId": "1"}
        fields |= {f"otherField{n}": "not read by clwl" for n in range(10)}
        named = {f"ibm_{x}": y for x, y in fields.items()}
        return json.dumps({**named, "message": f"{message_id}: {text}"}, separators=",:") + "\n"
    header = [f"{at:%d/%m/%y %I:%M:%S %p} - Process({pid}.1) User(mqm) Program(runmqchl)"]
    header += ["Host(shop) Installation(Installation1)", f"VRMF(9.4.0.0) QMgr({qmgr})"]
    header += [f"Time({utc})", *written] if layout == "new" else []
    lines = f"\n{' ' * 20}".join(header)
    message = textwrap.fill(f"{message_id if layout == 'new' else message_id[:7]}: {text}", 36)
    return f"{lines}\n\n{message}\n\nEXPLANATION:\n{explanation}\nACTION:\n{_ADVICE}\n{'-' * 79}\n"


def attempt(error, *args, **options):
    return "".join(entry(x, *args, **options) for x in ("AMQ9002I", error, "AMQ9999E"))


ZOS = """\
09.15.01 STC01234  +CSQX500I !MQ01 CSQXRCTL Channel TO.DEPOT started
09.15.02 STC01234  +CSQX526E !MQ01 CSQXRCTL Sequence error for channel  811
   811              TO.DEPOT, sent=77 expected=5
09.15.02 STC01234  +CSQX599E !MQ01 CSQXRCTL Channel TO.DEPOT ended abnormally
"""
BODY = "SECRET AMQ9999E: x"


def header(queue, qmgr, reason=None, order="little", codec="ascii"):
    """Return an MQDLH, or an MQXQH if there is no reason, followed by a body."""
    names, version = f"{queue:48}{qmgr:48}".encode(codec), (1).to_bytes(4, order)
    if reason is None:
        rest = f"{'MD':100}{'ANSWERS':48}{'SHOP':176}{BODY}"
        return "XQH ".encode(codec) + version + names + rest.encode(codec)
    rest = f"{'':20}{'amqrmppa':28}2026033123500000{BODY}".encode(codec)
    return "DLH ".encode(codec) + version + reason.to_bytes(4, order) + names + rest


def amqsbcg(*messages, qmgr="DEPOT", form="MQDEAD", correl_id=b""):
    lines = [f"$ amqsbcg HELD {qmgr}", "AMQSBCG0 - starts here", " MQOPEN - 'HELD'"]
    for data in messages:
        lines += ["****Message descriptor****", f"  Format : '{form:8}'"]
        lines.append(f"  CorrelId : X'{correl_id.hex().upper():0<48}'")
        for at in range(0, len(data), 16):
            part = data[at : at + 16]
            shown = "".join(chr(x) if 32 <= x < 127 else "." for x in part)
            lines.append(f"{at:08X}:  {part.hex(' ', -2).upper():39} '{shown:16}'")
    return "\n".join(lines) + "\n"


def dmpmqmsg(*messages, qmgr="DEPOT", form="MQDEAD", correl_id=b""):
    lines = ["* DMPMQMSG Version:9.4", f"* Qmgr  = {qmgr}", "* Queue = HELD"]
    for data in messages:
        lines += ["A VER 2", f"A FMT {form}", f"A COI {correl_id.hex().upper():0<48}"]
        for part in (data[at : at + 25] for at in range(0, len(data), 25)):
            is_text = part.isascii() and part.decode().isprintable()
            lines.append(f'S "{part.decode()}"' if is_text else f"X {part.hex().upper()}")
    return "\n".join(lines) + "\n"


SAMPLES = [
    *(attempt(x, layout=y) for x in ("AMQ9202E", "AMQ9526E") for y in LAYOUTS),
    *(x(header("ORDERS", "DEPOT", y)) for x in (amqsbcg, dmpmqmsg) for y in (2085, None)),
    ZOS,
]
