"""`clwl ddl`: the SQL that makes a lake's tables."""

from clwl_spark.cli.options import Common
from clwl_spark.cli.work import absolute, check_place, screen_of, settings_of
from clwl_spark.delta.catalogs import create_schema
from clwl_spark.delta.place import name_in_catalog
from clwl_spark.present.questions.running import view_statements
from clwl_spark.routing.maintenance.creation import create_statements


def run(common: Common) -> int:
    """Print the SQL as it is, to be piped; no session starts."""
    settings = settings_of(common)
    check_place(settings)
    place = settings.catalog or absolute(settings.lake)
    found = create_statements(place, in_catalog=bool(settings.catalog))
    screen = screen_of(common, settings, "ddl")
    made = create_schema(place) if settings.catalog else ""
    views = view_statements(place) if settings.catalog else {}
    more = {"schema": made, "views": views} if settings.catalog else {}
    screen.document({"lake": place, "ddl": found, **more})
    if not screen.as_json:
        uses = [made, f"USE {name_in_catalog(*place.split('.'))}"] if made else []
        texts = (*uses, *found.values(), *views.values())
        screen.out.write("".join(f"{sql};\n\n" for sql in texts))
    return 0
