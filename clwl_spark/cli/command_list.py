"""The one list of commands and tools. They are named here, and imported only when they are used."""

from importlib import import_module
from types import ModuleType
from typing import Final

PANELS: Final = {
    "Main commands": {
        "demo": "clwl_spark.tools.demo.command",
        "daily": "clwl_spark.cli.commands.daily",
        "ask": "clwl_spark.tools.ask.command",
        "report": "clwl_spark.tools.report.command",
        "serve": "clwl_spark.tools.explorer.command",
        "explain": "clwl_spark.tools.explain.command",
        "diagnose": "clwl_spark.tools.diagnose.command",
        "what-if": "clwl_spark.tools.what_if.command",
        "review": "clwl_spark.tools.review.command",
        "lint": "clwl_spark.tools.lint.command",
    },
    "The daily job's steps": {
        "ingest": "clwl_spark.cli.commands.ingest",
        "validate": "clwl_spark.cli.commands.validate",
        "load": "clwl_spark.cli.commands.load",
        "route": "clwl_spark.cli.commands.route",
        "restate": "clwl_spark.cli.commands.restate",
        "unload": "clwl_spark.cli.commands.unload",
    },
    "Cluster configuration": {
        "collect": "clwl_spark.cli.commands.collect",
        "snapshots": "clwl_spark.cli.commands.snapshots",
        "diff": "clwl_spark.cli.commands.diff",
        "export": "clwl_spark.cli.commands.export",
        "assert": "clwl_spark.tools.assertions.command",
        "repository": "clwl_spark.tools.repository.command",
        "topics": "clwl_spark.tools.topics.command",
    },
    "Routing analysis": {
        "trace": "clwl_spark.tools.trace.command",
        "incident": "clwl_spark.tools.incident.command",
        "conform": "clwl_spark.tools.conform.command",
        "shares": "clwl_spark.tools.shares.command",
        "advise": "clwl_spark.tools.advise.command",
        "insights": "clwl_spark.tools.insights.command",
    },
    "Transmission queues and shared queues": {
        "where": "clwl_spark.tools.where.command",
        "xmitq": "clwl_spark.tools.xmitq.command",
        "reallocate": "clwl_spark.tools.reallocate.command",
        "explain-reallocation": "clwl_spark.tools.explain_reallocation.command",
        "separation": "clwl_spark.tools.separation.command",
        "share-queue": "clwl_spark.tools.share_queue.command",
    },
    "Setup and maintenance": {
        "doctor": "clwl_spark.cli.commands.doctor",
        "generate": "clwl_spark.cli.commands.generate",
        "init": "clwl_spark.cli.commands.init",
        "ddl": "clwl_spark.cli.commands.ddl",
        "maintain": "clwl_spark.cli.commands.maintain",
        "upgrade": "clwl_spark.cli.commands.upgrade",
        "state": "clwl_spark.cli.commands.state",
        "metrics": "clwl_spark.tools.metrics.command",
    },
}
"""The commands under each heading of `clwl --help`, each with its module."""
COMMANDS: Final = {name: panel for panel, names in PANELS.items() for name in names}

_JOB_TOOLS: Final = {
    "assertions": "clwl_spark.tools.assertions.intent_checks.gates",
    "intent": "clwl_spark.tools.assertions.intent",
    "fixes": "clwl_spark.tools.shared.latest_fixes",
    "observed": "clwl_spark.tools.conform.gates",
    "report": "clwl_spark.tools.report.write",
}
"""What `daily` and `validate` pass to the job, if it needs them."""


def command_module(name: str) -> ModuleType:
    return import_module(PANELS[COMMANDS[name]][name])


def command_name(module: str) -> str:
    """Return the name of the command that a module declares, such as `what-if`."""
    names = {path: name for commands in PANELS.values() for name, path in commands.items()}
    return names[module]


def job_tool(name: str) -> ModuleType:
    """Import and return a tool's module that the job can be given."""
    return import_module(_JOB_TOOLS[name])
