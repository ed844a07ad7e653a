"""Evidence without definitions or traffic is diagnosed without loading an engine."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.full

ROOT = Path(__file__).parents[3]
LOG = """03/31/26 08:00:00 - Process(1.1) User(mqm) Program(runmqchl)
                    Host(shop) Installation(Installation1)
                    VRMF(9.3.0.0) QMgr(SHOP)

AMQ9520E: Channel not defined remotely.

EXPLANATION:
There is no definition of channel 'SHOP.KILN' at the remote location.
"""
TRACE = (
    "com.ibm.mq.MQException: JMSCMQ0001: IBM MQ call failed with compcode '2' ('MQCC_FAILED') "
    "reason '2035' ('MQRC_NOT_AUTHORIZED').\n"
)
LOADED = "print([x for x in ('pyspark', 'pandas', 'pyarrow', 'numpy') if x in sys.modules])"


@pytest.mark.parametrize(
    "code",
    [
        "assert cli.main(['diagnose', '.']) == 0",
        "assert cli.main(['diagnose', '--reason', '2085', '--from', 'A', '--object', 'B']) == 0",
        "result = cw.diagnose('.'); print(result); assert result.causes",
    ],
)
def test_no_engine_is_loaded(tmp_path, code, monkeypatch):
    (tmp_path / "AMQERR01.LOG").write_text(LOG)
    (tmp_path / "app.log").write_text(TRACE)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    script = f"import sys; import clwl_spark as cw; from clwl_spark import cli; {code}; {LOADED}"
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.stdout.splitlines()[-1:] == ["[]"], done.stderr
