"""Diagnose logs and browsed messages without an engine; also the target of `make fuzz`."""

import json
import tempfile
from contextlib import suppress
from pathlib import Path

from clwl_spark.mq.text.limits import LimitError
from clwl_spark.routing.paths.findings import merge_and_rank
from clwl_spark.tools.diagnose.failures import browsed_failures, call_findings, failure_findings
from clwl_spark.tools.diagnose.files import evidence_files
from clwl_spark.tools.diagnose.logs import log_findings
from clwl_spark.tools.diagnose.result import Diagnosis, Examined


def diagnosed(data, status=None, encoding=None):
    with tempfile.NamedTemporaryFile() as file:
        file.write(data.encode() if isinstance(data, str) else data)
        file.flush()
        with evidence_files([Path(file.name)], encoding=encoding) as files:
            found = [*log_findings(files.logs, lambda *_: status)]
            found += call_findings(files.calls, None)
            found += failure_findings([*browsed_failures(files.browsed)], None)
    examined = Examined(1, files.logs.ids.total(), files.browsed.count)
    return Diagnosis(merge_and_rank(found), examined, files.damage)


def check_evidence(data):
    """Any bytes give a printable result, whose evidence has a line, and damage is never ok."""
    with suppress(LimitError):
        result = diagnosed(data)
        json.dumps(result.to_json(), ensure_ascii=False).encode()
        assert all(x.summary and x.fix and x.evidence for x in result.findings)
        assert all(y.line > 0 for x in result.findings for y in x.evidence)
        assert not result.damage.count or result.assessment.verdict != "ok"
