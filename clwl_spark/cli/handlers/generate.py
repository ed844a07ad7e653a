"""`clwl generate`: a synthetic topology and traffic of any size."""

from dataclasses import asdict

from clwl_spark.cli.commands.generate import GenerateWords
from clwl_spark.cli.options import Common
from clwl_spark.cli.work import at_work
from clwl_spark.render.snapshots import generated_table
from clwl_spark.services.generate import footprint, generate, generate_spec


def run(common: Common, options: GenerateWords) -> int:
    """Generate into an unused lake, and return the exit code."""
    spec = generate_spec(asdict(options))
    with at_work("generate", common, uses=footprint(spec)) as work:
        with work.progress("generate") as context:
            summary = generate(context, spec).to_json()
        work.screen.document(summary)
        work.screen.show(generated_table(summary))
    return 0
