"""Decide who may use the explorer, before a request reaches the application."""

import ipaddress
import re
import secrets
import socket
from collections.abc import Collection
from dataclasses import dataclass, field
from html import escape
from http import HTTPStatus
from typing import Final, Self

from fastapi import Request
from fastapi.responses import HTMLResponse, JSONResponse, RedirectResponse, Response
from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

MOST_URL_BYTES: Final = 32_768
_BODIES: Final = {
    "/api/review": ("a script", 2**20, "review"),
    "/api/diagnose": ("evidence", 2**25, "diagnose"),
}
"""The endpoints that take a body: what it is, its limit, and the command for larger ones."""
_HOST: Final = re.compile(r"(?:\[([0-9a-f:.]+)\]|([\w.-]+))(?::\d+)?")
_HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; "
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'; require-trusted-types-for 'script'",
    "Cache-Control": "no-cache",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
}
_SIGN_IN_POLICY: Final = (
    "default-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'"
)
_SIGN_IN: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Sign in · clwl</title>
<main>
<h1>This explorer needs its access token</h1>
<p>{problem}The token follows <code>token=</code> in the URL that <code>clwl serve</code> printed.
Ask the person who started it.</p>
<form action="./">{fields}
<label>Token <input name="token" type="password" required autofocus></label>
<button>Open the page</button>
</form>
</main>
</html>
"""


def error_response(status: int, message: str) -> JSONResponse:
    return JSONResponse({"error": message}, status)


def _parse_ip_address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def _is_loopback(host: str) -> bool:
    address = _parse_ip_address(host)
    return address.is_loopback if address else host == "localhost"


@dataclass(frozen=True, slots=True)
class Access:
    """The token that every request must carry, and the accepted Host names besides loopback.

    Loopback needs the token too, because every user of the machine can connect to it.

    Attributes:
        tickets: unused stand-ins for the token, each of which signs in one browser.
    """

    token: str = field(repr=False)
    hosts: frozenset[str] = frozenset()
    tickets: set[str] = field(default_factory=set, repr=False)

    @classmethod
    def for_address(cls, host: str, names: Collection[str] = (), token: str | None = None) -> Self:
        """Return the web server's access rules: its accepted Host names and its token.

        Args:
            host: the address that the server listens on.
            names: other names of the server, such as that of a reverse proxy.
            token: the user's own; a random one is generated if it is missing or empty.
        """
        token = token or secrets.token_urlsafe(24)
        if _is_loopback(host) and not names:
            return cls(token)
        return cls(token, frozenset(name.lower() for name in (host, socket.gethostname(), *names)))

    def single_use_url(self, url: str) -> str:
        """Return the explorer's URL with a ticket instead of the token, to start a browser with.

        Other users of the machine can read a browser's command line for as long as it runs.
        """
        ticket = secrets.token_urlsafe(24)
        self.tickets.add(ticket)
        return f"{url.partition('?')[0]}?token={ticket}"

    def accepts(self, host_header: str) -> bool:
        """Return whether a request's Host header is allowed, which prevents DNS rebinding.

        Any IP address is allowed, because rebinding needs a name.
        """
        match = _HOST.fullmatch(host_header.lower())
        name = match[1] or match[2] if match else ""
        return name == "localhost" or name in self.hosts or bool(_parse_ip_address(name))


@dataclass(frozen=True, slots=True)
class Guard:
    """ASGI middleware that checks each request and adds the security headers to each response."""

    app: ASGIApp
    access: Access

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a rejected request here, and pass on any other."""

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                for name, value in _HEADERS.items():
                    headers.setdefault(name, value)
            await send(message)

        # Each check returns a response that ends the request, or None to let it pass.
        early = None
        if scope["type"] == "http":
            request = Request(scope)
            early = self._check_source(request) or _check_size(request) or self._sign_in(request)
        await (early or self.app)(scope, receive, send_with_headers)

    def _check_source(self, request: Request) -> Response | None:
        host = request.headers.get("host", "")
        origin = request.headers.get("origin")
        if not self.access.accepts(host):
            message = "unknown Host header; restart clwl serve with --allow-host NAME to accept it"
            return error_response(HTTPStatus.FORBIDDEN, message)
        # Browsers send no Origin with images and links. A link may only open the page itself.
        site = request.headers.get("sec-fetch-site", "none")
        is_foreign = site not in ("none", "same-origin") and request.scope["path"] != "/"
        if is_foreign or origin not in (None, f"http://{host}", f"https://{host}"):
            return error_response(HTTPStatus.FORBIDDEN, "requests from other sites are not allowed")
        return None

    def _sign_in(self, request: Request) -> Response | None:
        """Return HTTP 401 for a missing or wrong access token, or None to admit the request.

        A token in the page's URL is moved to a cookie by a redirect, so that URLs can be shared.
        """
        token = self.access.token
        # Cookies are not kept apart by port, and one machine may run several explorers.
        cookie = f"clwl-{request.url.port or 0}"
        in_url = request.query_params.get("token") if request.scope["path"] == "/" else None
        if in_url in self.access.tickets:
            self.access.tickets.remove(in_url)
            return self._move_token_to_cookie(request, cookie, token)
        bearer = request.headers.get("authorization", "").removeprefix("Bearer ")
        presented = in_url or bearer or request.cookies.get(cookie, "")
        if not secrets.compare_digest(presented.encode(), token.encode()):
            return self._unauthorized(request)
        return self._move_token_to_cookie(request, cookie, token) if in_url else None

    @staticmethod
    def _unauthorized(request: Request) -> Response:
        message = "missing or wrong token; open the URL that clwl serve printed"
        response: Response = error_response(HTTPStatus.UNAUTHORIZED, message)
        if request.scope["path"] == "/" and "text/html" in request.headers.get("accept", ""):
            response = _sign_in_page(request)
        response.headers["WWW-Authenticate"] = "Bearer"
        return response

    @staticmethod
    def _move_token_to_cookie(request: Request, cookie: str, token: str) -> Response:
        query = request.url.remove_query_params("token").query
        redirect = RedirectResponse(f"./?{query}" if query else "./", HTTPStatus.SEE_OTHER)
        redirect.set_cookie(cookie, token, httponly=True, samesite="lax")
        return redirect


def _sign_in_page(request: Request) -> Response:
    """Ask for the token. The form passes on the link's parameters, so that it opens that view."""
    parameters = request.query_params
    fields = "".join(
        f'<input type="hidden" name="{escape(name)}" value="{escape(value)}">'
        for name, value in parameters.multi_items()
        if name != "token"
    )
    problem = "That token is not valid. " if parameters.get("token") else ""
    page = _SIGN_IN.format(problem=problem, fields=fields)
    headers = {"Content-Security-Policy": _SIGN_IN_POLICY}
    return HTMLResponse(page, HTTPStatus.UNAUTHORIZED, headers)


def _check_size(request: Request) -> Response | None:
    if len(request.scope["raw_path"]) + len(request.scope["query_string"]) > MOST_URL_BYTES:
        message = f"the URL is longer than {MOST_URL_BYTES:,} bytes; use clwl what-if --script"
        return error_response(414, message)
    # A request with Transfer-Encoding states no length in advance, so it is always rejected.
    most = 0
    message = "this endpoint takes no request body; use query parameters"
    if request.method == "POST" and request.scope["path"] in _BODIES:
        what, most, command = _BODIES[request.scope["path"]]
        message = f"{what} needs a Content-Length of at most {most:,} bytes; use clwl {command}"
    if (
        int(request.headers.get("content-length", 0)) > most
        or "transfer-encoding" in request.headers
    ):
        return error_response(413, message)
    return None
