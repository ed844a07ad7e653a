"""Download the two Delta JARs into the cache once, and verify them on each use.

Spark's own resolver fetches them, with the proxies and certificate authorities that Python knows.
It takes nothing else: Delta's other dependencies come with pyspark, some in newer versions.
"""

import hashlib
import ssl
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import pyspark

from clwl_spark.errors import SetupError
from clwl_spark.spark.libraries import install_command
from clwl_spark.spark.machine import without_spark_variables
from clwl_spark.spark.runtime.java import JavaHome

CERTIFICATE_VARIABLES: Final = ("SSL_CERT_FILE", "PIP_CERT", "REQUESTS_CA_BUNDLE")

_PORTS: Final = {"https": 443}
_STORE_HEADER: Final = struct.pack(">II", 0xFEEDFEED, 2)
_TRUSTED: Final = 2
_STORE_SEAL: Final = "changeit"


def proxy_options(env: Mapping[str, str]) -> tuple[str, ...]:
    """Return Java options for the proxies that `https_proxy`, `http_proxy` and `no_proxy` name."""
    options = []
    for scheme in ("https", "http"):
        address = urlsplit(_variable_in_any_case(env, f"{scheme}_proxy"))
        if address.hostname:
            port = address.port or _PORTS.get(address.scheme, 80)
            options += [f"-D{scheme}.proxyHost={address.hostname}", f"-D{scheme}.proxyPort={port}"]
    direct = _variable_in_any_case(env, "no_proxy")
    if options and direct:
        hosts = map(str.strip, direct.split(","))
        wild = (f"*{host}" if host.startswith(".") else host for host in hosts)
        options.append(f"-Dhttp.nonProxyHosts={'|'.join(wild)}")
    return tuple(options)


def trust_options(folder: Path, env: Mapping[str, str]) -> tuple[str, ...]:
    """Write this machine's CA certificates to a trust store; return the JVM options to use it.

    A JVM from a Python package trusts only public CAs, and not those that a company adds.
    `env` may name more bundles, in any of `CERTIFICATE_VARIABLES`.
    """
    certificates = _authorities(env)
    if not certificates:
        return ()
    store = folder / "authorities.jks"
    store.write_bytes(_java_store(certificates))
    return (
        f"-Djavax.net.ssl.trustStore={store}",
        "-Djavax.net.ssl.trustStoreType=JKS",
        f"-Djavax.net.ssl.trustStorePassword={_STORE_SEAL}",
    )


def _variable_in_any_case(env: Mapping[str, str], name: str) -> str:
    return env.get(name) or env.get(name.upper()) or ""


def _authorities(env: Mapping[str, str]) -> tuple[bytes, ...]:
    """Return every certificate authority that Python trusts on this machine, in DER."""
    context = ssl.create_default_context()
    for variable in CERTIFICATE_VARIABLES:
        bundle = env.get(variable)
        if bundle and Path(bundle).is_file():
            context.load_verify_locations(cafile=bundle)
    return tuple(context.get_ca_certs(binary_form=True))


def _java_store(certificates: tuple[bytes, ...]) -> bytes:
    """Encode certificates as a Java key store (JKS, version 2) with the usual password."""
    body = _STORE_HEADER + struct.pack(">I", len(certificates))
    for number, certificate in enumerate(certificates):
        body += (
            struct.pack(">I", _TRUSTED) + _java_utf(f"authority-{number}") + struct.pack(">Q", 0)
        )
        body += _java_utf("X.509") + struct.pack(">I", len(certificate)) + certificate
    seal = _STORE_SEAL.encode("utf-16-be") + b"Mighty Aphrodite" + body
    return body + hashlib.sha1(seal, usedforsecurity=False).digest()


def _java_utf(word: str) -> bytes:
    return struct.pack(">H", len(word)) + word.encode("ascii")


ATTEMPTS: Final = 4
ATTEMPT_SECONDS: Final = 300
PAUSE_SECONDS: Final = 3

_COMES_WITH_PYSPARK: Final = (
    "com.fasterxml*:*,org.apache*:*,com.github.luben:*,com.google.code.findbugs:*,commons-*:*,"
    "io.airlift:*,io.unitycatalog:*,io.delta:delta-kernel*,javax.annotation:*,org.locationtech*:*,"
    "org.roaringbitmap:*,org.slf4j:*,org.xerial*:*"
)
RESOLVER: Final = (
    '<ivysettings><settings defaultResolver="central"/><resolvers>'
    '<ibiblio name="central" m2compatible="true" usepoms="true"/></resolvers></ivysettings>'
)

_ERROR_MARKERS: Final = ("Server access error", " not found. url=", "rror", "xception")


@dataclass(frozen=True, slots=True)
class Jar:
    """One JAR of one release, identified by its size and hash."""

    artifact: str
    version: str
    size: int
    sha256: str

    @property
    def file_name(self) -> str:
        return f"{self.artifact}-{self.version}.jar"

    @property
    def coordinates(self) -> str:
        return f"io.delta:{self.artifact}:{self.version}"

    def fault(self, file: Path) -> str:
        """Return what is wrong with `file` as a copy of this JAR; '' if nothing is."""
        try:
            size = file.stat().st_size
            if size != self.size:
                return f"{file.name}: {size} bytes instead of {self.size}"
            with file.open("rb") as content:
                digest = hashlib.file_digest(content, "sha256").hexdigest()
        except OSError as error:
            return f"{file.name}: {error.strerror}"
        return "" if digest == self.sha256 else f"{file.name}: the SHA-256 is {digest}"


_FOR_SPARK: Final[Mapping[str, tuple[str, int, str]]] = {
    "4.0": ("4.4.1", 9_473_037, "d0766b4b0ace348dca7a5851418767e1eea170c7303c4771cda2934f49627ce8"),
    "4.1": ("4.4.1", 9_475_359, "ef0e152d6f43a22a4fed7b65a1b7508cee1e20a70f7d301fb53c6a9225e1b979"),
    "4.2": ("4.4.1", 9_519_346, "2b1d2cd411bf0bbced64b96fe621f8ffce7bb6e394c8064ab783fc6edce449be"),
    "4.3": (
        "4.5.0",
        10_832_922,
        "2b764b00df8992ed9443aa7bd2a22c8de3ac09678ffa5b64875fa5f7fbbe8f14",
    ),
}
"""Delta's release for a release of Spark, with its JAR's size and SHA-256. None suits all four."""
_STORAGE: Final[Mapping[str, tuple[int, str]]] = {
    "4.4.1": (113_863, "f585818d646cb3625b305270ec24f3e6f0b6ea63ed9bac1ae8f340f8faaeae8f"),
    "4.5.0": (124_334, "995fb0ddb2b4bcbde287abe5094d75fb460df5b3e343e2a7bb2accd6b838a25e"),
}
"""Size and SHA-256 of `delta-storage` for a release of Delta."""


def jars_for(pyspark_version: str) -> tuple[Jar, ...]:
    """Return the Delta JARs for a PySpark version; none if clwl knows of none."""
    spark = ".".join(pyspark_version.split(".")[:2])
    if spark not in _FOR_SPARK:
        return ()
    delta, size, sha256 = _FOR_SPARK[spark]
    return (
        Jar(f"delta-spark_{spark}_2.13", delta, size, sha256),
        Jar("delta-storage", delta, *_STORAGE[delta]),
    )


DELTA_JARS: Final = jars_for(pyspark.__version__)


def pyspark_fault() -> str:
    """Return why Delta has no JAR for the installed PySpark; '' if it has one."""
    if DELTA_JARS:
        return ""
    return (
        f"clwl has no Delta JAR for pyspark {pyspark.__version__}, so it cannot start Spark "
        f"itself: give it a session that has Delta, or run {install_command('pyspark')}"
    )


class JarsMissing(SetupError):
    """The Delta JARs are not in the cache and could not be fetched."""

    def __init__(self, folder: Path, reason: str) -> None:
        """Build a message with the reason and the two remedies."""
        self.folder = folder
        self.reason = reason
        names = " and ".join(jar.file_name for jar in DELTA_JARS)
        super().__init__(
            f"cannot fetch the Delta JARs: {reason}; run `python -m clwl_spark.spark.runtime` once "
            f"with access to Maven Central, or copy {names} to {folder}"
        )


def jars_folder(cache: Path) -> Path:
    release = DELTA_JARS[0].version if DELTA_JARS else "none"
    return cache / "jars" / f"delta-{release}"


def jar_files(cache: Path) -> tuple[Path, ...]:
    return tuple(jars_folder(cache) / jar.file_name for jar in DELTA_JARS)


def jar_faults(cache: Path) -> tuple[str, ...]:
    if fault := pyspark_fault():
        return (fault,)
    folder = jars_folder(cache)
    return tuple(fault for jar in DELTA_JARS if (fault := jar.fault(folder / jar.file_name)))


def delta_jars(cache: Path, java: JavaHome, env: Mapping[str, str]) -> tuple[Path, ...]:
    """Return the paths of the Delta JARs, and download them if the cache has no intact copy.

    Raises:
        SetupError: there are none for the installed PySpark, or the download failed.
    """
    if fault := pyspark_fault():
        raise SetupError(fault)
    if jar_faults(cache):
        _fetch(jars_folder(cache), java, env)
    return jar_files(cache)


def _fetch(folder: Path, java: JavaHome, env: Mapping[str, str]) -> None:
    reason = ""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for attempt in range(ATTEMPTS):
            time.sleep(PAUSE_SECONDS * attempt)
            with tempfile.TemporaryDirectory(prefix="fetch-", dir=folder) as work:
                trust = trust_options(Path(work), env) if attempt % 2 else ()
                reason = _resolve(Path(work), java, env, trust)
                reason = _keep_intact(Path(work).rglob("*.jar"), folder) or reason
            if not jar_faults(folder.parent.parent):
                return
    except OSError as error:
        reason = f"{error}; set CLWL_CACHE to a folder you can write"
    raise JarsMissing(folder, reason)


def _resolve(work: Path, java: JavaHome, env: Mapping[str, str], trust: Iterable[str]) -> str:
    """Let Spark's resolver fetch the Delta JARs below `work`; return its error, or ''."""
    packages = [jar.coordinates for jar in DELTA_JARS]
    return resolve(packages, _COMES_WITH_PYSPARK, work, java, (env, trust))


def resolve(
    packages: Iterable[str],
    excluded: str,
    work: Path,
    java: JavaHome,
    network: tuple[Mapping[str, str], Iterable[str]],
) -> str:
    """Let Spark's resolver fetch Maven packages into `work/ivy/jars`; return its error, or ''.

    Args:
        packages: `group:artifact:version` of each.
        excluded: comma-separated `group:artifact` patterns of dependencies to skip.
        network: the environment, for proxies, and Java options for certificates.
    """
    env, trust = network
    settings, program = work / "ivysettings.xml", work / "nothing.py"
    settings.write_text(RESOLVER)
    program.write_text("")
    spark_home = Path(pyspark.__file__).parent
    options = " ".join(f'"{option}"' for option in (*proxy_options(env), *trust))
    command = [
        str(spark_home / "bin" / "spark-submit"),
        *("--packages", ",".join(packages)),
        *(("--exclude-packages", excluded) if excluded else ()),
        *("--conf", f"spark.jars.ivySettings={settings}"),
        *("--conf", f"spark.jars.ivy={work / 'ivy'}"),
        *(("--driver-java-options", options) if options else ()),
        str(program),
    ]
    bare = without_spark_variables(env) | {
        "JAVA_HOME": str(java.path),
        "SPARK_HOME": str(spark_home),
        "SPARK_CONF_DIR": str(work),
        "PYSPARK_PYTHON": sys.executable,
    }
    try:
        done = subprocess.run(  # noqa: S603
            command,
            env=bare,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=ATTEMPT_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return f"the resolver took more than {ATTEMPT_SECONDS} seconds"
    return _complaint(done.stderr) if done.returncode else ""


def _complaint(output: str) -> str:
    """Return the most informative line of the error output of a failed Maven download."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    for word, line in product(_ERROR_MARKERS, lines):
        if word in line:
            return line
    return lines[-1] if lines else "the resolver gave no output"


def _keep_intact(downloads: Iterable[Path], folder: Path) -> str:
    """Move the intact JARs among `downloads` to `folder`; return what was wrong with the rest."""
    faults = []
    for file, jar in product(downloads, DELTA_JARS):
        if not file.name.endswith(jar.file_name):
            continue
        if fault := jar.fault(file):
            faults.append(fault)
        else:
            file.replace(folder / jar.file_name)
    return "; ".join(faults)
