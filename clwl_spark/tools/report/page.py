"""Build the report's single HTML file.

The file has the explorer's scripts and styles, and saved copies of the documents that they request.
"""

import json
import re
from base64 import b64encode
from collections.abc import Mapping, Sequence
from hashlib import sha256
from html import escape
from importlib.resources import files
from typing import Final

from clwl_spark.cli.screen.terminal import printable
from clwl_spark.mq.vocabulary import RejectError
from clwl_spark.rows import Row
from clwl_spark.tools.conform import screen as conform
from clwl_spark.tools.conform.causes import verdict_summary
from clwl_spark.tools.conform.model import Conformity

_REJECTED: Final[Mapping[str, str]] = {
    RejectError.NO_QMGR: "qmgr is missing",
    RejectError.NO_PUT_SEQ: "put_seq is missing",
    RejectError.NO_PUT_TIME: "put_time is missing",
    RejectError.UNKNOWN_OBJECT_TYPE: "object_type is not QUEUE or TOPIC",
    RejectError.NO_OBJECT: "object_name is missing",
    RejectError.UNKNOWN_BIND: "bind is not a valid MQ bind option",
    RejectError.UNKNOWN_VIA: "via is not LOCAL or CLUSTER",
    RejectError.BAD_NUMBER: "put_seq, open_id or msg_length is not a whole number in range",
    RejectError.BAD_PUT_TIME: "put_time is not a valid timestamp in the years 1 to 9999",
    RejectError.NOT_UTF8: "a name is not valid UTF-8",
    RejectError.BAD_QMGR: "qmgr is not a valid MQ name",
    RejectError.BAD_OBJECT_NAME: "object_name is not a valid MQ name, topic string or JMS URI",
    RejectError.BAD_OBJECT_QMGR: "object_qmgr is not a valid MQ name",
    RejectError.UNKNOWN_SCOPE: "a publication's scope is not ALL or QMGR",
    RejectError.BAD_MESSAGE_ID: "message_id is not hexadecimal (only in a migrated lake)",
    RejectError.BAD_GROUP_ID: "group_id is a placeholder or a rounded number",
    RejectError.NOT_A_PUT: "operation is an MQI call other than MQPUT or MQPUT1",
    RejectError.NO_SNAPSHOT: "no valid snapshot was in effect at put_time",
    RejectError.DUPLICATE: "qmgr, put_seq and message_id match an already routed message",
}


def why_rejected(error: str) -> str:
    return _REJECTED.get(error, "")


_STATIC: Final = files("clwl_spark") / "tools" / "explorer" / "static"
_IMPORT: Final = re.compile(r'^(import .* from ")\./(.*)(";)$', re.MULTILINE)
_ENTRY: Final = "report.js"


def report_page(
    title: str, documents: Mapping[str, Row], lead: Sequence[str], html: str = ""
) -> str:
    """Return the routing report as one HTML page, whose policy allows only its own scripts.

    Args:
        documents: what the explorer would request, by path and query.
        lead: the paragraphs that are shown where scripts do not run, as in a mail preview.
        html: a last section, which the caller has escaped.
    """
    style = (_STATIC / "explorer.css").read_text(encoding="utf-8")
    modules = json.dumps({"imports": _import_map()})
    start = f'import "clwl/{_ENTRY}";'
    policy = (
        f"default-src 'none'; script-src data: {_csp_hash(modules)} {_csp_hash(start)}; "
        f"style-src {_csp_hash(style)}; img-src data:; base-uri 'none'; form-action 'none'"
    )
    # Without a "<", no name can end the script element.
    saved = json.dumps(documents, default=str, separators=(",", ":")).replace("<", "\\u003c")
    icon = _data_url("image/svg+xml", (_STATIC / "icon.svg").read_text(encoding="utf-8"))
    paragraphs = "".join(f"<p>{escape(printable(paragraph))}</p>" for paragraph in lead)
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
<section id="period" aria-label="What happened" hidden></section>
<section id="timeline" aria-label="Messages over time" hidden></section>
<div id="stage" hidden><section id="panel" aria-label="Causes" tabindex="0"></section>
<section id="canvas" aria-label="Map"></section></div>
<div id="page"></div>
{html}
</main>
<script type="application/json" id="saved">{saved}</script>
</body>
</html>
"""


def _import_map() -> dict[str, str]:
    """Return a JavaScript import map with the report's script and its imports as data URLs.

    A browser does not import files from a page on disk, and a data URL has no relative paths.
    """
    names = [_ENTRY]
    urls = {}
    for name in names:
        source = _STATIC.joinpath(*name.split("/")).read_text(encoding="utf-8")
        imported = {module for _, module, _ in _IMPORT.findall(source)}
        names += sorted(imported.difference(names))  # The loop goes on to these.
        urls[f"clwl/{name}"] = _data_url("text/javascript", _IMPORT.sub(r"\1clwl/\2\3", source))
    return urls


def _data_url(media_type: str, text: str) -> str:
    return f"data:{media_type};base64,{b64encode(text.encode()).decode()}"


def _csp_hash(text: str) -> str:
    return f"'sha256-{b64encode(sha256(text.encode()).digest()).decode()}'"


def conformity_section(conformity: Conformity | None) -> str:
    if not conformity:
        return ""
    lead = escape(printable(verdict_summary(conformity)))
    return (
        f'<details id="conformity"><summary><strong>Predicted and observed routes</strong>: {lead}'
        f"</summary>{conform.conformity_html(conformity)}</details>"
    )
