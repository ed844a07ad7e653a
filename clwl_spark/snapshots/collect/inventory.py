"""The inventory file: which queue managers to ask, at which addresses, with which credentials.

Error messages do not quote values that could be a misplaced password.
"""

import os
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult, urlsplit

import yaml

from clwl_spark.errors import InputError, did_you_mean
from clwl_spark.mq.text.parsers import YamlError, load_yaml
from clwl_spark.mq.text.small_files import read_small_text
from clwl_spark.rows import without_keys

_LIST: Final = "queue_managers"
_SECRETS: Final = ("password", "key_password")
_SHARED_KEYS: Final = (
    "url", "gateway", "auth", "user", "proxy", "server_name",
    "ca_file", "verify", "cert_file", "key_file",
    *(f"{secret}_{source}" for secret in _SECRETS for source in ("env", "file")),
)  # fmt: skip
_AUTH: Final = ("basic", "token", "certificate")
_BOOLEANS: Final = dict.fromkeys(("true", "yes", "on"), True) | dict.fromkeys(
    ("false", "no", "off"), False
)
_NAME: Final = re.compile(r"[A-Za-z0-9._/%]{1,48}")
_PASSWORD_KEY: Final = re.compile(r"""(?i)^[^#]*?\b(?:key_)?(?:password|passwd|pwd)["']?\s*[:=]""")
_NO_PASSWORDS: Final = "the inventory must not contain passwords; use password_env or password_file"

_Entry = Mapping[str, yaml.Node]


@dataclass(frozen=True, slots=True)
class Target:
    """One queue manager, and how to reach it.

    Attributes:
        name: the queue manager.
        urls: base URLs of the REST API, such as https://host:9443/ibmmq/rest/v2, to try in order.
        gateway: the queue manager that forwards the commands; '' = none.
        auth: basic, token or certificate.
        user: the user for basic and token authentication.
        password: that user's password.
        tls: the trusted authorities and the client certificate.
        server_name: the name in the server's certificate; '' = the host in the URL.
        proxy: URL of an HTTP proxy; '' = none.
    """

    name: str
    urls: tuple[str, ...]
    gateway: str
    auth: str
    user: str
    password: str = field(repr=False)
    tls: ssl.SSLContext
    server_name: str
    proxy: str


def read_inventory(path: Path) -> list[Target]:
    """Read the YAML list of queue managers to query, with their passwords and certificates.

    Raises:
        InputError: the file, or something that it refers to, is missing or invalid.
    """
    try:
        text = read_small_text(path)
    except OSError as error:
        raise InputError(
            f"cannot read the inventory file {path} ({error.strerror}). Specify the YAML file "
            "that lists your queue managers"
        ) from error
    # Checked before parsing, because a YAML error can quote the value.
    for number, line in enumerate(text.split("\n"), 1):
        if _PASSWORD_KEY.match(line):
            raise InputError(f"{path}:{number}: {_NO_PASSWORDS}")
    try:
        root, _ = load_yaml(text, as_text=True)
    except YamlError as error:
        raise InputError(f"{path}:{error.line}: {error}") from None
    if not isinstance(root, yaml.MappingNode):
        raise InputError(
            f"{path} does not list any queue managers. An inventory is a YAML file with a list "
            f"under the key `{_LIST}:`"
        )
    return _Reader(path).targets(root)


@dataclass(frozen=True, slots=True)
class _TlsSettings:
    """What a TLS context is created from. A blank path is not set."""

    verify: bool
    ca_file: str
    cert_file: str
    key_file: str
    passphrase: str = field(repr=False)


@dataclass(slots=True)
class _Reader:
    """Reads YAML nodes rather than values, to report line numbers and repeated keys."""

    path: Path
    contexts: dict[_TlsSettings, ssl.SSLContext] = field(default_factory=dict)

    def targets(self, root: yaml.Node) -> list[Target]:
        defaults = self._mapping(root, (_LIST, *_SHARED_KEYS))
        listed = defaults.get(_LIST)
        if not isinstance(listed, yaml.SequenceNode) or not listed.value:
            problem = f"`{_LIST}:` must be a list with an item `- name: QM1` for each queue manager"
            raise self._error(listed or root, problem)
        entries = self._entries_by_name(listed)
        targets = []
        for name, entry in entries.items():
            gateway = self._qmgr_name({**defaults, **entry}, "gateway")
            # Without an address of its own, a queue manager is reached as its gateway is.
            inherited = {} if "url" in entry else entries.get(gateway, {})
            settings = _merge_entries(defaults, inherited, entry)
            targets.append(self._parse_target(name, settings, gateway))
        return targets

    def _entries_by_name(self, listed: yaml.SequenceNode) -> dict[str, _Entry]:
        entries: dict[str, _Entry] = {}
        for node in listed.value:
            is_name = isinstance(node, yaml.ScalarNode)
            entry = {"name": node} if is_name else self._mapping(node, ("name", *_SHARED_KEYS))
            name = self._qmgr_name(entry, "name")
            if not name:
                raise self._error(node, "this queue manager has no name; add `name:`")
            if name in entries:
                fix = "for several instances, list their addresses in one `url:`"
                raise self._error(node, f"{name} is listed twice; {fix}")
            entries[name] = entry
        return entries

    def _parse_target(self, name: str, entry: _Entry, gateway: str) -> Target:
        user = self._scalar(entry, "user")
        auth = self._auth_method(entry, user)
        if ":" in user:
            problem = f"the user name contains a colon, as in user:password; {_NO_PASSWORDS}"
            raise self._error(entry["user"], problem)
        return Target(
            name=name,
            urls=self._urls(name, entry),
            gateway="" if gateway == name else gateway,
            auth=auth,
            user=user,
            password=self._password(name, entry, auth, user),
            proxy=self._proxy(entry),
            tls=self._tls_context(entry),
            server_name=self._scalar(entry, "server_name"),
        )

    def _auth_method(self, entry: _Entry, user: str) -> str:
        default = "certificate" if self._scalar(entry, "cert_file") and not user else "basic"
        auth = self._scalar(entry, "auth").lower() or default
        if auth not in _AUTH:
            problem = f"the authentication method (auth) must be one of {', '.join(_AUTH)}"
            raise self._error(entry["auth"], problem)
        return auth

    def _password(self, name: str, entry: _Entry, auth: str, user: str) -> str:
        if auth == "certificate":
            if not self._scalar(entry, "cert_file"):
                raise self._error(
                    entry["name"],
                    f"{name} is set to authenticate with a client certificate, but has none. Add "
                    "cert_file to its entry",
                )
            return ""
        password = self._read_secret(entry, "password")
        if not user or not password:
            fix = "add user with password_env or password_file, or add cert_file"
            raise self._error(entry["name"], f"{name} has no credentials; {fix}")
        return password

    def _proxy(self, entry: _Entry) -> str:
        proxy = self._scalar(entry, "proxy")
        if proxy and not re.fullmatch(r"http://[^\s@/]+/?", proxy):
            raise self._error(entry["proxy"], "proxy must be http://HOST:PORT, without credentials")
        return proxy

    def _urls(self, name: str, entry: _Entry) -> tuple[str, ...]:
        value = entry.get("url")
        nodes = value.value if isinstance(value, yaml.SequenceNode) else [value]
        urls = []
        for node in filter(None, nodes):
            addresses = self._scalar({"url": node}, "url").replace(",", " ").split()
            urls += [self._url(node, address) for address in addresses]
        if not urls:
            fix = "add `url: https://HOST:9443`, or a gateway that has one"
            raise self._error(entry["name"], f"{name} has no address; {fix}")
        return tuple(dict.fromkeys(urls))

    def _url(self, node: yaml.Node, text: str) -> str:
        """Return the MQ REST API's base URL, given a host or any URL of its console or API."""
        if "@" in node.value or "?" in text:
            problem = f"the URL must not contain a user name or a query string; {_NO_PASSWORDS}"
            raise self._error(node, problem)
        url = _split_url(text if "://" in text else f"https://{text}")
        if url is None:
            raise self._error(node, "invalid URL; write it as https://HOST:9443")
        if url.scheme != "https":
            raise self._error(node, "the URL must start with https://, to protect the credentials")
        prefix, _, rest = url.path.partition("/ibmmq")
        stated_version = re.match(r"/rest/(v\d+)", rest)
        version = stated_version[1] if stated_version else "v2"
        return f"https://{url.netloc}{prefix.rstrip('/')}/ibmmq/rest/{version}"

    def _read_secret(self, entry: _Entry, key: str) -> str:
        """Read a password from the variable `KEY_env` or the file `KEY_file`; '' if unset."""
        variable = self._scalar(entry, f"{key}_env")
        file = self._file_path(entry, f"{key}_file")
        if variable and file:
            raise self._error(entry[f"{key}_env"], f"specify only one of {key}_env and {key}_file")
        if variable:
            name = variable.strip("${}")
            if not os.environ.get(name):
                # What does not look like a variable's name may be the password itself.
                shown = name if re.fullmatch(r"[A-Z][A-Z0-9]*_\w+", name) else "named here"
                problem = f"the environment variable {shown} is not set; set it to the password"
                raise self._error(entry[f"{key}_env"], problem)
            return os.environ[name].rstrip("\r\n")
        if not file:
            return ""
        try:
            # Not `read_small_text`: its cleaning of pasted text could change a password.
            data = Path(file).read_bytes()
            text = data.decode("utf-16" if data.startswith(b"\xff\xfe") else "utf-8-sig")
        except (OSError, UnicodeError) as error:
            why = error.strerror if isinstance(error, OSError) else "it is not UTF-8 text"
            raise self._error(
                entry[f"{key}_file"],
                f"cannot read the file that {key}_file names ({why}). Check its path and "
                "permissions",
            ) from None
        return text.rstrip("\r\n")

    def _tls_context(self, entry: _Entry) -> ssl.SSLContext:
        verify = _BOOLEANS.get(self._scalar(entry, "verify").lower() or "true")
        if verify is None:
            problem = "verify must be true or false; to trust your own authority, use ca_file"
            raise self._error(entry["verify"], problem)
        settings = _TlsSettings(
            verify=verify,
            ca_file=self._file_path(entry, "ca_file"),
            cert_file=self._file_path(entry, "cert_file"),
            key_file=self._file_path(entry, "key_file"),
            passphrase=self._read_secret(entry, "key_password"),
        )
        # Loading the system's authorities takes tens of milliseconds, so contexts are shared.
        if settings not in self.contexts:
            self.contexts[settings] = self._create_tls_context(settings, entry)
        return self.contexts[settings]

    def _create_tls_context(self, settings: _TlsSettings, entry: _Entry) -> ssl.SSLContext:
        """Load the certificates. `entry` supplies the line numbers for errors."""
        try:
            context = ssl.create_default_context(cafile=settings.ca_file or None)
        except OSError as error:
            raise self._error(
                entry["ca_file"],
                "the file that ca_file names has no readable PEM certificate. Specify the "
                "certificate of your certificate authority",
            ) from error
        if not settings.verify:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if not settings.cert_file:
            return context
        try:
            # With a callback, OpenSSL does not prompt on the terminal for an encrypted key.
            context.load_cert_chain(
                settings.cert_file, settings.key_file or None, lambda: settings.passphrase
            )
        except (OSError, ValueError) as error:
            problem = (
                "cannot load the client certificate; check that cert_file and key_file are a "
                "matching PEM pair, and set key_password_env if the key is encrypted"
            )
            raise self._error(entry["cert_file"], problem) from error
        return context

    def _file_path(self, entry: _Entry, key: str) -> str:
        text = self._scalar(entry, key)
        if not text:
            return ""
        path = self.path.parent / os.path.expanduser(text)  # noqa: PTH111  (never raises)
        if not os.path.isfile(path):  # noqa: PTH113  (never raises)
            problem = f"{key} is not a file; a relative path starts at the inventory's folder"
            raise self._error(entry[key], problem)
        return str(path)

    def _qmgr_name(self, entry: _Entry, key: str) -> str:
        name = self._scalar(entry, key)
        if name and not _NAME.fullmatch(name):
            rule = "use up to 48 letters, digits and . _ / %"
            raise self._error(entry[key], f"{key} is not a valid queue manager name; {rule}")
        return name

    def _scalar(self, entry: _Entry, key: str) -> str:
        node = entry.get(key)
        if node is not None and not isinstance(node, yaml.ScalarNode):
            raise self._error(node, f"{key} must be a single value, not a list or a mapping")
        return "" if node is None or node.tag.endswith(":null") else str(node.value).strip()

    def _mapping(self, node: yaml.Node, keys: tuple[str, ...]) -> _Entry:
        if not isinstance(node, yaml.MappingNode):
            raise self._error(
                node,
                "this entry must be a YAML mapping that describes a queue manager, with keys "
                "such as `name: QM1` and `url:`",
            )
        entry: dict[str, yaml.Node] = {}
        for key_node, value in node.value:
            key = re.sub(r"[- ]", "_", self._scalar({"a key": key_node}, "a key").lower())
            if key not in keys:
                shown = f" {key!r}" if key.isidentifier() else ""
                raise self._error(key_node, f"unknown key{shown}; {did_you_mean(key, keys)}")
            if key in entry:
                raise self._error(
                    key_node,
                    f"the key {key} occurs twice in one entry. Remove one, or start the next "
                    "queue manager's entry with `-`",
                )
            entry[key] = value
        return entry

    def _error(self, node: yaml.Node, problem: str) -> InputError:
        return InputError(f"{self.path}:{node.start_mark.line + 1}: {problem}")


def _split_url(text: str) -> SplitResult | None:
    """Split a URL into its parts; None if its host or port is invalid."""
    try:
        url = urlsplit(text)
        port = url.port
    except ValueError:
        return None
    is_valid = port != 0 and re.fullmatch(r"[\w.:-]+", url.hostname or "")
    return url if is_valid else None


def _merge_entries(*entries: _Entry) -> _Entry:
    """Merge connection settings; later ones win, and `_env` and `_file` replace each other."""
    merged: dict[str, yaml.Node] = {}
    for entry in entries:
        for secret in _SECRETS:
            sources = {f"{secret}_env", f"{secret}_file"}
            if sources & entry.keys():
                merged = without_keys(merged, sources)
        merged |= entry
    return merged
