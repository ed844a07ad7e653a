"""Where a review says that a command is."""

import pytest

from clwl_spark.routing.paths.findings import Cause
from clwl_spark.tools.review.screen import _cause_line


@pytest.mark.parametrize(
    ("file", "is_named"),
    [("QM1.mqsc", False), ("prod/QM1/queues.mqsc", False), ("QM10.mqsc", True), ("all.mqsc", True)],
)
def test_the_queue_manager_is_named_unless_the_path_has_its_whole_name(file, is_named):
    assert ("on QM1" in _cause_line(Cause("QM1", "DELETE QLOCAL(Q)", file, 3))) is is_named
