"""`clwl doctor`: what on this machine would keep the package from working."""

from clwl_spark.cli.options import Common
from clwl_spark.cli.setup import screen_of, settings_of
from clwl_spark.errors import SetupError
from clwl_spark.services.doctor import doctor
from clwl_spark.spark.doctor import doctor_report


def run(common: Common) -> int:
    """Look at everything, report, and return the exit code."""
    settings = settings_of(common)
    screen = screen_of(common, settings, "doctor")
    with screen.others_to_stderr():
        diagnosis = doctor(settings)
        screen.document(diagnosis.to_json())
        screen.show(doctor_report(diagnosis.checks))
    return SetupError.exit_code if diagnosis.failed else 0
