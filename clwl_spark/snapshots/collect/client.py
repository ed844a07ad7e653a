"""Send DISPLAY commands to an mqweb server, and distinguish a refusal from an empty result.

Source: MQ REST API, "POST /admin/action/qmgr/{qmgrName}/mqsc" with a plain text command, "/login".
"""

import base64
import hashlib
import re
import socket
import ssl
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, urlsplit

import requests
from requests.adapters import HTTPAdapter
from urllib3.exceptions import InvalidHeader
from urllib3.util import Retry

from clwl_spark.errors import ClwlError
from clwl_spark.mq.passwords import without_passwords
from clwl_spark.mq.read.captures import with_refusals
from clwl_spark.mq.read.records import CommandFailure, RefusedDisplay, ScriptCommand
from clwl_spark.mq.text.parsers import load_json
from clwl_spark.rows import without_keys
from clwl_spark.snapshots.collect.inventory import Target
from clwl_spark.spark.filesystem.locations import HIDDEN
from clwl_spark.version import __version__

Reply = Mapping[str, Any]

QMGR: Final = "DISPLAY QMGR ALL"
QUEUES: Final = "DISPLAY QUEUE(*) ALL"
REQUIRED: Final = (
    QMGR,
    "DISPLAY CLUSQMGR(*) ALL",
    "DISPLAY CHSTATUS(*) ALL",
    "DISPLAY CHANNEL(*) ALL",
    "DISPLAY NAMELIST(*) ALL",
    QUEUES,
    "DISPLAY QCLUSTER(*) ALL",
    "DISPLAY TOPIC(*) ALL",
    "DISPLAY TCLUSTER(*) ALL",
    # The defaults would omit proxy subscriptions, and prefix TOPICSTR with its TOPICOBJ's string.
    "DISPLAY SUB(*) SUBTYPE(ALL) DISTYPE(DEFINED) ALL",
)
QUEUE_STATUS: Final = "DISPLAY QSTATUS(*) TYPE(QUEUE) ALL"
OPTIONAL: Final = {
    QUEUE_STATUS: 0,
    "DISPLAY LISTENER(*) ALL": 600,
    "DISPLAY LSSTATUS(*) ALL": 600,
    "DISPLAY AUTHREC": 710,
    "DISPLAY CHLAUTH(*) ALL": 710,
    "DISPLAY APSTATUS('*') TYPE(APPL) ALL": 913,
    "DISPLAY APSTATUS('*') TYPE(QMGR) ALL": 913,
    "DISPLAY APSTATUS('*') TYPE(LOCAL) ALL": 913,
}
"""Commands that routing does not depend on -> the first CMDLEVEL that has them."""

_ZOS_EMPTY: Final = re.compile(r"CSQM(?:297|125)I")
_ZOS_ERROR: Final = re.compile(r"CSQ\w\d{3}E|CSQM131I")
"""CSQM131I: the channel initiator is not running."""
_ZOS_DONE: Final = "CSQ9022I"

_COMMAND_FAILED: Final = 3008
"""MQRCCF_COMMAND_FAILED, which gives no reason."""


def display_script() -> str:
    lines = [
        "* Run on every queue manager, then pass the output to clwl ingest:",
        "*   runmqsc QM1 < display.mqsc > exports/QM1.txt",
        "* Do not use runmqsc -e: clwl needs the echoed commands.",
        *REQUIRED,
        QUEUE_STATUS,
        "* Leave out the rest on z/OS, and APSTATUS before MQ 9.1.3.",
        *without_keys(OPTIONAL, [QUEUE_STATUS]),
    ]
    return "\n".join(lines) + "\n"


def commands_for(qmgr_reply: Reply) -> Sequence[str]:
    text = " ".join(output_lines(qmgr_reply))
    if text.lstrip().startswith("CSQ"):  # z/OS
        return (*REQUIRED, QUEUE_STATUS)
    match = re.search(r"\bCMDLEVEL\((\d{1,9})\)", text)
    if not match:
        return (*REQUIRED, *OPTIONAL)
    level = int(match[1])
    supported = [command for command, first_level in OPTIONAL.items() if level >= first_level]
    return (*REQUIRED, *supported)


def output_lines(reply: Reply) -> Iterator[str]:
    for item in reply["commandResponse"]:
        yield from item.get("text", ())


def refusal_reason(reply: Reply) -> str:
    """Return why MQ did not carry out all of a command; '' if it did, even if it found nothing."""
    lines = [line.strip() for line in output_lines(reply)]
    if lines and lines[0].startswith("CSQ"):
        return _zos_refusal(lines)
    failures = [
        CommandFailure(
            line=1, text=" ".join(response.get("text", ())), reason=response.get("reasonCode") or -1
        )
        for response in reply["commandResponse"]
        if response["completionCode"]
    ]
    for failure in failures:
        # Ask the reader, so that collect and ingest agree on which failures mean "empty".
        events = with_refusals([ScriptCommand(1, QUEUES, "DISPLAY"), failure])
        if any(isinstance(event, RefusedDisplay) for event in events):
            return f"{failure.text} (reason {failure.reason})"
    overall = reply.get("overallReasonCode")
    is_unexplained = all(failure.reason == overall == _COMMAND_FAILED for failure in failures)
    if reply["overallCompletionCode"] and is_unexplained:
        return f"the command failed (reason {overall})"
    return ""


def _zos_refusal(lines: Sequence[str]) -> str:
    """Return why a z/OS command failed, from its messages; '' if it succeeded."""
    # On z/OS, the completion codes can be 0 for a command that failed. Only the messages show it.
    if any(map(_ZOS_EMPTY.match, lines)):
        return ""
    if error := next(filter(_ZOS_ERROR.match, lines), ""):
        return error
    return "" if lines[-1].startswith(_ZOS_DONE) else "the output ends before the command completes"


CONNECT_SECONDS: Final = 10
_LOGOUT_SECONDS: Final = 2
_POLL_SECONDS: Final = 0.1
_CHUNK: Final = 16 << 10
_LONGEST_MESSAGE: Final = 300
_TEMPORARY: Final = frozenset({408, 429, 500, 502, 503, 504})
_STANDBY: Final = 2543
"""MQRC_STANDBY_Q_MGR, from a Native HA replica or a standby instance."""

_Body = dict[str, Any] | None


class RequestError(ClwlError):
    """A request got no usable reply. The message contains no credentials.

    Attributes:
        is_temporary: a later attempt may succeed.
        status: the HTTP status; 0 = there was none.
        retry_after: seconds that the server asked to wait.
    """

    def __init__(
        self, reason: str, *, is_temporary: bool = False, status: int = 0, retry_after: float = 0
    ) -> None:
        """Describe the failure."""
        super().__init__(reason)
        self.is_temporary = is_temporary
        self.status = status
        self.retry_after = retry_after


@dataclass(frozen=True, slots=True)
class CollectLimits:
    """Bounds of one collection.

    Attributes:
        concurrency: queue managers that are asked at the same time.
        timeout: seconds for one request, including the whole reply.
        retries: further attempts at a command after a temporary failure.
        deadline: seconds for the whole collection.
        reply_bytes: size of one reply.
        backoff: seconds before the first retry. The wait doubles each time.
    """

    concurrency: int
    timeout: float
    retries: int
    deadline: float
    reply_bytes: int
    backoff: float = 1


class _Adapter(HTTPAdapter):
    """Makes requests use the inventory's TLS context, and no other authorities."""

    def __init__(self, target: Target) -> None:
        super().__init__()
        self._tls = {
            "ssl_context": target.tls,
            "cert_reqs": target.tls.verify_mode,
            "server_hostname": target.server_name or None,
        }

    def build_connection_pool_key_attributes(self, *args: Any, **kwargs: Any) -> Any:  # noqa: ANN401
        """Replace the TLS settings that requests derives with the inventory's."""
        host_parameters, _tls = super().build_connection_pool_key_attributes(*args, **kwargs)
        return host_parameters, self._tls

    def cert_verify(self, *args: Any, **kwargs: Any) -> None:  # noqa: ANN401
        """Do nothing, so that requests does not add certifi's CAs to our TLS context."""


class _Session(requests.Session):
    """A session that ignores redirects, so that credentials go only where the inventory says."""

    def get_redirect_target(self, resp: requests.Response) -> None:
        """Return None, so that HTTP redirects are never followed."""
        # With only allow_redirects=False, requests still reads a redirect's body without a limit.
        del resp


class Client:
    """A session with one address of one queue manager."""

    def __init__(
        self, target: Target, url: str, limits: CollectLimits, stop: threading.Event
    ) -> None:
        """Prepare the session. Setting `stop` abandons the request in progress."""
        self._target = target
        self._url = url
        self._limits = limits
        self._stop = stop
        self._has_token = False
        credentials = f"{target.user}:{target.password}".encode(errors="surrogateescape")
        self._basic = base64.b64encode(credentials).decode()

        session = _Session()
        # Otherwise ~/.netrc would replace the credentials, and HTTPS_PROXY the route.
        session.trust_env = False
        session.proxies = {"https": target.proxy} if target.proxy else {}
        session.mount("https://", _Adapter(target))
        session.headers["User-Agent"] = f"clwl/{__version__}"
        session.headers["ibm-mq-rest-csrf-token"] = "clwl"
        session.headers["Content-Type"] = "application/json;charset=utf-8"
        if target.auth == "basic":
            session.headers["Authorization"] = f"Basic {self._basic}"
        self._session = session

    def display(self, command: str) -> Reply:
        """Run a DISPLAY command, and return MQ's reply with any secret attributes masked.

        Raises:
            RequestError: the server did not return a reply of the queue manager.
        """
        if not command.startswith("DISPLAY "):
            raise ValueError(
                f"internal error: collect runs only DISPLAY commands, but was given {command}. "
                "Please report this as a bug"
            )
        if self._target.auth == "token" and not self._has_token:
            self._log_in()
        try:
            return self._run_command(command)
        except RequestError as error:
            if not self._has_token or error.status != HTTPStatus.UNAUTHORIZED:
                raise
        self._log_in()  # The token has expired, or the server has restarted.
        return self._run_command(command)

    def close(self) -> None:
        if self._has_token:
            with suppress(RequestError):
                self._request("DELETE", "/login", seconds=_LOGOUT_SECONDS)
        self._session.close()

    def _log_in(self) -> None:
        self._has_token = False
        self._session.cookies.clear()
        credentials = {"username": self._target.user, "password": self._target.password}
        self._request("POST", "/login", credentials)
        self._has_token = True

    def _run_command(self, command: str) -> Reply:
        path = f"/admin/action/qmgr/{quote(self._target.name, safe='')}/mqsc"
        body = {"type": "runCommand", "parameters": {"command": command}}
        data = self._request("POST", path, body)
        try:
            reply = load_json(data)
            items = list(map(_parse_reply_item, reply["commandResponse"]))
            codes = {key: int(reply[key]) for key in ("overallCompletionCode", "overallReasonCode")}
        except (ValueError, LookupError, TypeError, OverflowError):
            reason = "the reply is not MQSC output; check that the URL is that of an mqweb server"
            raise RequestError(reason, is_temporary=True) from None
        return {"commandResponse": items, **codes}

    def _request(self, method: str, path: str, body: _Body = None, seconds: float = 0) -> bytes:
        """Send an HTTP request within a hard time limit, and return the response's body."""
        # The timeouts of requests apply to each read, so they do not bound a server that trickles
        # bytes, or a DNS lookup. A daemon thread can be abandoned at the time limit or on Ctrl-C.
        seconds = seconds or self._limits.timeout
        end = time.monotonic() + seconds
        future: Future[bytes] = Future()

        def exchange() -> None:
            try:
                future.set_result(self._exchange(method, path, body, end))
            except RequestError as error:
                future.set_exception(error)
            except Exception as error:  # noqa: BLE001  (one server must not stop the collection)
                future.set_exception(self._network_error(error))

        if not self._stop.is_set():
            threading.Thread(target=exchange, daemon=True).start()
        while not self._stop.is_set() and time.monotonic() < end:
            if wait([future], _POLL_SECONDS).done:
                return future.result()
        raise self._timeout_error()

    def _exchange(self, method: str, path: str, body: _Body, end: float) -> bytes:
        """Do one HTTP exchange, and stop reading at the size limit or at the time `end`."""
        gateway = self._target.gateway if path != "/login" else ""
        timeout = self._limits.timeout
        with self._session.request(
            method,
            self._url + path,
            json=body,
            headers={"ibm-mq-rest-gateway-qmgr": gateway} if gateway else {},
            timeout=(min(CONNECT_SECONDS, timeout), timeout),
            stream=True,
        ) as response:
            data = bytearray()
            for chunk in response.iter_content(_CHUNK):
                data += chunk
                if len(data) > self._limits.reply_bytes:
                    raise RequestError(
                        "the queue manager's reply is larger than the limit. Increase "
                        "--max-reply-mb"
                    )
                if self._stop.is_set() or time.monotonic() > end:
                    raise self._timeout_error()
        if response.status_code not in (HTTPStatus.OK, HTTPStatus.NO_CONTENT):
            raise self._http_error(response, bytes(data))
        return bytes(data)

    def _timeout_error(self) -> RequestError:
        return RequestError(
            f"the mqweb server did not reply within {self._limits.timeout:g} seconds. Check the "
            "server, or increase --timeout",
            is_temporary=True,
        )

    def _http_error(self, response: requests.Response, data: bytes) -> RequestError:
        status = response.status_code
        message = ""
        reason = None
        # The body need not be mqweb's JSON: a proxy may have answered.
        with suppress(ValueError, LookupError, TypeError):
            first_error = load_json(data)["error"][0]
            message = self._masked(str(first_error["message"]))
            reason = first_error.get("reasonCode")
        if str(reason) == str(_STANDBY):
            message = "this instance is a replica or standby; list all instances in `url:`"
        elif HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
            message = "redirects are not followed; put the final address in the inventory"
        elif status == HTTPStatus.UNAUTHORIZED:
            message = f"the credentials were rejected. {message}".strip()
        delay = 0.0
        with suppress(InvalidHeader, OverflowError, ValueError):
            delay = Retry().parse_retry_after(response.headers.get("Retry-After", "0"))
        text = f"HTTP {status}: {message}" if message else f"HTTP {status}"
        is_temporary = status in _TEMPORARY
        return RequestError(text, is_temporary=is_temporary, status=status, retry_after=delay)

    def _network_error(self, error: Exception) -> RequestError:
        causes = list(_causes(error))
        for cause in causes:
            if isinstance(cause, ssl.SSLCertVerificationError):
                problem = (
                    "the mqweb server's TLS certificate was rejected "
                    f"({cause.verify_message.rstrip('.')})"
                )
                return RequestError(
                    f"{problem}. Check ca_file and server_name in the inventory file"
                )
            if isinstance(cause, ssl.SSLError) and not isinstance(cause, ssl.SSLEOFError):
                return RequestError(
                    f"the TLS handshake with the mqweb server failed ({cause.reason}). Check "
                    "the URL's port and cert_file in the inventory file"
                )
        if isinstance(error, requests.ConnectTimeout):
            return RequestError(
                "the connection to the mqweb server timed out. Check its URL in the inventory "
                "file, and any firewall",
                is_temporary=True,
            )
        if any(isinstance(cause, TimeoutError) for cause in causes):
            return self._timeout_error()
        root_cause = causes[-1]
        text = getattr(root_cause, "strerror", None) or f"the connection failed: {root_cause}"
        proxy = "proxy: " if isinstance(error, requests.exceptions.ProxyError) else ""
        return RequestError(proxy + self._masked(text), is_temporary=True)

    def _masked(self, text: str) -> str:
        """Shorten a server's message, and mask any credentials that it repeats."""
        tokens = [cookie.value for cookie in self._session.cookies]
        for secret in filter(None, [self._basic, self._target.password, *tokens]):
            text = text.replace(secret, HIDDEN)
        return " ".join(text.split())[:_LONGEST_MESSAGE]


def _parse_reply_item(item: dict[str, Any]) -> dict[str, Any]:
    codes = {key: int(item[key]) for key in ("completionCode", "reasonCode")}
    # Only a command that failed may come without output.
    text = item.get("text", []) if codes["completionCode"] else item["text"]
    lines = [text] if isinstance(text, str) else text
    return {**codes, "text": list(map(without_passwords, lines))}


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    while error is not None:
        yield error
        error = error.__cause__ or error.__context__


REJECTED_FILE: Final = ".rejected-logins"
_PATIENCE_SECONDS: Final = 1


class Login:
    """Stops sending a password after its first rejection, because repeats can lock the account.

    Servers often share a user directory, so a rejection by one applies to all, and to later runs.
    All requests that use the password share this object.
    """

    def __init__(self, user: str, password: str, out: Path) -> None:
        """Look up the password in the rejections that earlier runs recorded in the folder `out`."""
        self._user = user
        self._password = password
        self._file = out / REJECTED_FILE
        self._trial = threading.Lock()
        self._is_accepted = not password
        self._rejected_by = self._recorded_rejection()

    @contextmanager
    def attempt(self, url: str, proxy: str) -> Iterator[None]:
        """Guard a request against account lockout: one at a time until the password works.

        Raises:
            RequestError: the password has been rejected, now or earlier.
        """
        with self._one_at_a_time(proxy or url):
            if self._rejected_by:
                problem = f"not contacted, because {self._rejected_by} rejected the password"
                raise RequestError(f"{problem} (HTTP 401). {self._remedy()}")
            try:
                yield
            except RequestError as error:
                if error.status != HTTPStatus.UNAUTHORIZED or not self._password:
                    raise
                server = urlsplit(url).netloc
                self._rejected_by = server
                self._file.touch(mode=0o600)
                with self._file.open("a") as file:
                    file.write(f"{self._fingerprint()}{server}\n")
                raise RequestError(f"{error} {self._remedy()}") from None
            self._is_accepted = True

    def _recorded_rejection(self) -> str:
        """Return the server that rejected this password in an earlier run, or ''."""
        if not self._password or not self._file.exists():
            return ""
        fingerprint = self._fingerprint()
        for line in self._file.read_text(errors="replace").splitlines():
            if line.startswith(fingerprint):
                return line.removeprefix(fingerprint)
        return ""

    @contextmanager
    def _one_at_a_time(self, url: str) -> Iterator[None]:
        """Serialize HTTP requests in a `with` block until a server has accepted the password."""
        if not self._is_accepted:
            if not self._trial.acquire(timeout=_PATIENCE_SECONDS):
                # Hosts that are down must not queue up, or their timeouts use up the deadline.
                _require_reachable(url)
                self._trial.acquire()
            try:
                # Another thread's request may have succeeded while this one waited.
                if not self._is_accepted:
                    yield
                    return
            finally:
                self._trial.release()
        yield

    def _remedy(self) -> str:
        return (
            f"To avoid locking the account {self._user}, clwl no longer sends this password. "
            f"Change it, or delete {self._file} to try it again"
        )

    def _fingerprint(self) -> str:
        """Return the user and a 16-bit password hash: it shows a change, but confirms no guess."""
        secret = self._password.encode(errors="surrogateescape")
        digest = hashlib.pbkdf2_hmac("sha256", secret, self._user.encode().ljust(16), 200_000)
        return f"{self._user!a} {digest[:2].hex()} "


def _require_reachable(url: str) -> None:
    parts = urlsplit(url)
    port = parts.port or (443 if parts.scheme == "https" else 80)
    try:
        socket.create_connection((parts.hostname, port), CONNECT_SECONDS).close()
    except (OSError, UnicodeError) as error:
        raise RequestError(
            f"cannot connect to {parts.netloc}: {error}", is_temporary=True
        ) from None
