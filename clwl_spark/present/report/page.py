"""Build the report's one file from the explorer's scripts and styles, and saved documents."""

import json
import re
from base64 import b64encode
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from hashlib import sha256
from html import escape
from importlib.resources import files
from typing import Any, Final

from clwl_spark.checks.findings import Finding
from clwl_spark.mq.algorithm.ladder import BY_NUMBER, EXIT, ORDER
from clwl_spark.pipeline.ledger.own_opens import own_opens_notes
from clwl_spark.present import conformity
from clwl_spark.present.printable import printable
from clwl_spark.present.report.data import ReportData
from clwl_spark.present.report.surprises import surprise_json
from clwl_spark.studies.conform.wording import summary

Row = dict[str, Any]

_STATIC: Final = files("clwl_spark") / "web" / "static"
_IMPORT: Final = re.compile(r'^(import .* from ")\./(.*)(";)$', re.MULTILINE)
_ENTRY: Final = "report.js"


def page(title: str, documents: Mapping[str, Row], lead: Sequence[str], html: str = "") -> str:
    """Return the HTML file. Its security policy lets it run its own scripts and load nothing.

    Args:
        title: the page's title.
        documents: what the explorer would request, by path and query.
        lead: the paragraphs that are shown where scripts do not run, as in a mail preview.
        html: a last section, which the caller has escaped.
    """
    style = (_STATIC / "explorer.css").read_text(encoding="utf-8")
    modules = json.dumps({"imports": _modules()})
    start = f'import "clwl/{_ENTRY}";'
    policy = (
        f"default-src 'none'; script-src data: {_hashed(modules)} {_hashed(start)}; "
        f"style-src {_hashed(style)}; img-src data:; base-uri 'none'; form-action 'none'"
    )
    # Without a "<", no name can end the script element.
    saved = json.dumps(documents, default=str, separators=(",", ":")).replace("<", "\\u003c")
    icon = _data_url("image/svg+xml", (_STATIC / "icon.svg").read_text(encoding="utf-8"))
    paragraphs = "".join(f"<p>{escape(printable(x))}</p>" for x in lead)
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{escape(printable(title))}</title>
<link rel="icon" href="{icon}">
<style>{style}</style>
<script type="importmap">{modules}</script>
<script type="module">{start}</script>
</head>
<body class="report">
<header><span class="brand"><img src="{icon}" alt="" width="24" height="24">clwl</span>
<h1>{escape(printable(title))}</h1></header>
<main>
<div id="summary">{paragraphs}<p class="muted">The map and the tables need JavaScript.</p></div>
<div id="content"></div>
<div id="stage" hidden><section id="panel" aria-label="Causes" tabindex="0"></section>
<section id="canvas" aria-label="Map"></section></div>
<div id="page"></div>
{html}
</main>
<script type="application/json" id="saved">{saved}</script>
</body>
</html>
"""


def _modules() -> dict[str, str]:
    """Return an import map with the report's script and those that it imports.

    A browser does not import files from a page on disk, and a data URL has no relative paths.
    """
    names, urls = [_ENTRY], {}
    for name in names:
        source = _STATIC.joinpath(*name.split("/")).read_text(encoding="utf-8")
        names += sorted({x[2] for x in _IMPORT.finditer(source)}.difference(names))
        urls[f"clwl/{name}"] = _data_url("text/javascript", _IMPORT.sub(r"\1clwl/\2\3", source))
    return urls


def _data_url(media_type: str, text: str) -> str:
    return f"data:{media_type};base64,{b64encode(text.encode()).decode()}"


def _hashed(text: str) -> str:
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"


def first_hop_document(data: ReportData, surprises: Sequence[Finding], warning: str) -> Row:
    """Return what only the report shows: its period, and the shares and rules of the first hop."""
    head = data.head
    return {
        "head": asdict(head),
        "warning": warning,
        "notes": [*own_opens_notes(head.own_opens)],
        "surprises": [*map(surprise_json, surprises)],
        "shares": [*map(asdict, data.shares)],
        "pairs": data.pairs,
        "rules": _rules(data),
        "publications": [*map(asdict, data.publications)],
    }


def _rules(data: ReportData) -> list[Row]:
    """Return the candidates that each step of the algorithm eliminates, and those that remain."""
    left = data.funnel.candidates
    rows = [{"rule": "all candidates", "eliminated": None, "remaining": left}]
    for numbers in ORDER[data.head.algorithm]:
        first = BY_NUMBER[numbers[0]]
        span = "-".join(map(str, dict.fromkeys((numbers[0], numbers[-1]))))
        name = first.name if first.number == EXIT else f"{span} {first.step or first.name}"
        gone = sum(data.funnel.eliminated.get(x, 0) for x in numbers)
        rows.append({"rule": name, "eliminated": gone, "remaining": (left := left - gone)})
    return rows if data.funnel.candidates else []


def conformity_section(data: ReportData) -> str:
    """Return the comparison with MQ's own records, as `clwl conform --html` shows it."""
    if not data.conformity:
        return ""
    lead = escape(printable(summary(data.conformity)))
    return (
        f'<details id="conformity"><summary><strong>Predicted and observed routes</strong>: {lead}'
        f"</summary>{conformity.parts(data.conformity)}</details>"
    )
