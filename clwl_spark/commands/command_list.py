"""The one list of commands and tools. They are named here, and imported only when they are used."""

from importlib import import_module
from types import ModuleType
from typing import Final

PANELS: Final = {
    "Main commands": {
        "demo": "clwl_spark.commands.demo",
        "daily": "clwl_spark.commands.daily",
        "ask": "clwl_spark.commands.ask",
        "report": "clwl_spark.commands.report",
        "serve": "clwl_spark.web.serve",
        "explain": "clwl_spark.commands.explain",
        "diagnose": "clwl_spark.commands.diagnose",
        "what-if": "clwl_spark.commands.what_if",
        "review": "clwl_spark.commands.review",
        "lint": "clwl_spark.commands.lint",
    },
    "The daily job's steps": {
        "ingest": "clwl_spark.commands.ingest",
        "validate": "clwl_spark.commands.validate",
        "load": "clwl_spark.commands.load",
        "route": "clwl_spark.commands.route",
        "restate": "clwl_spark.commands.restate",
        "unload": "clwl_spark.commands.unload",
    },
    "Cluster configuration": {
        "collect": "clwl_spark.commands.collect",
        "snapshots": "clwl_spark.commands.snapshots",
        "diff": "clwl_spark.commands.diff",
        "export": "clwl_spark.commands.export",
        "assert": "clwl_spark.commands.assert_",
        "repository": "clwl_spark.commands.repository",
        "topics": "clwl_spark.commands.topics",
    },
    "Routing analysis": {
        "trace": "clwl_spark.commands.trace",
        "incident": "clwl_spark.commands.incident",
        "conform": "clwl_spark.commands.conform",
        "shares": "clwl_spark.commands.shares",
        "advise": "clwl_spark.commands.advise",
        "insights": "clwl_spark.commands.insights",
    },
    "Transmission queues and shared queues": {
        "where": "clwl_spark.commands.where",
        "xmitq": "clwl_spark.commands.xmitq",
        "reallocate": "clwl_spark.commands.reallocate",
        "explain-reallocation": "clwl_spark.commands.explain_reallocation",
        "separation": "clwl_spark.commands.separation",
        "share-queue": "clwl_spark.commands.share_queue",
    },
    "Setup and maintenance": {
        "doctor": "clwl_spark.commands.doctor",
        "generate": "clwl_spark.commands.generate",
        "init": "clwl_spark.commands.init",
        "ddl": "clwl_spark.commands.ddl",
        "maintain": "clwl_spark.commands.maintain",
        "upgrade": "clwl_spark.commands.upgrade",
        "state": "clwl_spark.commands.state",
        "metrics": "clwl_spark.commands.metrics",
    },
}
"""The commands under each heading of `clwl --help`, each with its module."""
COMMANDS: Final = {name: panel for panel, names in PANELS.items() for name in names}

_JOB_TOOLS: Final = {
    "assertions": "clwl_spark.analyses.intent_checks.gates",
    "standbys": "clwl_spark.analyses.intent",
    "observed": "clwl_spark.analyses.conform.gates",
    "report": "clwl_spark.render.report.write",
}
"""What `daily` and `validate` pass to the job, if an option asks for it."""


def command_module(name: str) -> ModuleType:
    """Import and return the module that implements a `clwl` subcommand."""
    return import_module(PANELS[COMMANDS[name]][name])


def command_name(module: str) -> str:
    """Return the name of the command that a module declares, such as `what-if`."""
    names = {path: name for commands in PANELS.values() for name, path in commands.items()}
    return names[module]


def job_tool(name: str) -> ModuleType:
    """Import and return a tool's module that the job can be given."""
    return import_module(_JOB_TOOLS[name])
