"""`clwl review`: is a change safe?"""

import os
import sys
from contextlib import suppress
from dataclasses import replace

from clwl_spark.cli.commands.review import ReviewWords
from clwl_spark.cli.options import Common, service_options
from clwl_spark.cli.setup import settings_of
from clwl_spark.cli.work import at_work
from clwl_spark.errors import ClwlError, UsageError
from clwl_spark.filesystem.git import SourceLinks
from clwl_spark.filesystem.locations import without_secrets
from clwl_spark.render.output_files import write_whole
from clwl_spark.render.review import (
    refusal_junit,
    refusal_markdown,
    review_junit,
    review_lines,
    review_markdown,
)
from clwl_spark.services.review import FOOTPRINT, ReviewOptions, review


def run(common: Common, options: ReviewWords) -> int:
    """Print the review, and return the exit code."""
    try:
        return _run(common, options)
    except ClwlError as error:
        # A CI job shows only these documents, and an earlier run's report must not stay in place.
        problem = without_secrets(" ".join(str(error).split()))
        notes = getattr(error, "__notes__", ())
        if options.format in ("markdown", "junit") and not common.as_json:
            render = refusal_markdown if options.format == "markdown" else refusal_junit
            sys.stdout.write(render(problem, notes))
        if options.junit:
            with suppress(ClwlError):
                write_whole(options.junit, refusal_junit(problem, notes), "--junit")
        raise


def _run(common: Common, options: ReviewWords) -> int:
    wanted, settings = service_options(ReviewOptions, options), settings_of(common)
    is_document = options.format in ("markdown", "junit")
    if is_document and common.as_json:
        raise UsageError(f"--json and --format {options.format} cannot be combined")
    as_json = common.as_json or options.format == "json"
    common = replace(common, as_json=as_json, quiet=common.quiet or is_document)
    has_lake = bool(settings.lake or settings.catalog)
    with at_work(
        "review", common, {"exit": options.exit}, uses=FOOTPRINT, has_lake=has_lake
    ) as work:
        result = review(work.context, wanted)
        if as_json:
            work.screen.document(result.to_json())
        elif options.format == "markdown":
            links = SourceLinks(os.environ, options.base)
            work.screen.write(review_markdown(result, options.limit, links))
        elif options.format == "junit":
            work.screen.write(review_junit(result))
        else:
            work.screen.show(*review_lines(result, options.limit))
    return int(result.failed)
