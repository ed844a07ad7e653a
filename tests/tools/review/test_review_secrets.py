"""A review is posted on pull requests, so none of its outputs may contain a secret."""

from pathlib import Path

import pytest
from support.mq_output.secret_scripts import SCRIPTS

from clwl_spark import cli

pytestmark = [pytest.mark.full, pytest.mark.slow]

BASE = "DEFINE QLOCAL(X) USAGE(XMITQ)\nDEFINE QLOCAL(Q)\n"
VALID = """\
DEFINE CHANNEL(OLD) CHLTYPE(SDR) CONNAME('h(1)') XMITQ(X) PASSWORD('hush1') SENDDATA('pwd=hush2')
DEFINE CHANNEL(APP) CHLTYPE(CLNTCONN) CONNAME('h(1)') PASSWORD('hush3')
DEFINE SERVICE(RUN) STARTCMD('/bin/run hush4') STARTARG('-u me +
   -p hush5')
DEFINE PROCESS(RUN) APPLICID('/bin/run hush6') USERDATA('hush7')
DEFINE AUTHINFO(LDAP) AUTHTYPE(IDPWLDAP) CONNAME('ldap') LDAPPWD('hush8')
ALTER QMGR KEYRPWD('hush9')
"""
ALL = VALID + "".join(
    f"{x.replace('CHANNEL(C)', f'CHANNEL(C{at})')}\nDEFINE QLOCAL(Q{at})\n"
    for at, x in enumerate(SCRIPTS)
)
FILES = {
    "valid/QM1.mqsc": BASE + VALID,
    "all/QM1.mqsc": BASE + ALL,
    "edited/QM1.mqsc": BASE + ALL.replace("hush", "hush0"),
    "script/QM1.mqsc": ALL.replace("hush", "hush0"),
}


@pytest.mark.usefixtures("spark")
@pytest.mark.parametrize(
    "change",
    [
        "all edited",
        "valid --script script",
    ],
)
def test_no_output_has_a_secret(tmp_path, monkeypatch, capsys, change):
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).parent.mkdir()
        Path(name).write_text(text)
    for form in ("text", "json", "markdown"):
        files = ["--junit", "out/junit.xml", "--back-out", "out/undo", "--limit", "999"]
        code = cli.main(["review", *change.split(), "--format", form, *files])
        assert code == 1
    shown = [*capsys.readouterr(), *(x.read_text() for x in Path("out").rglob("*.*"))]
    assert "<testsuite" in "".join(shown)
    assert [y for x in shown for y in x.splitlines() if "hush" in y.lower()] == []
