"""The response schemas of the OpenAPI document. The tests validate real responses against them.

A shape is a type, a list of one shape, a set of allowed strings, or a dictionary of shapes. A key
that ends with "?" can be null or absent, and the key "*" stands for any name.
"""

from typing import Any, Final

from clwl_spark.lakehouse.summary.doubt import DoubtKind
from clwl_spark.mq.vocabulary import Disposition
from clwl_spark.routing.paths.findings import Impact
from clwl_spark.routing.paths.verdicts import Verdict
from clwl_spark.rows import without_keys
from clwl_spark.tables.findings import FindingSeverity
from clwl_spark.tools.report.causes import GROUPS
from clwl_spark.tools.report.estate import STATES
from clwl_spark.tools.shared.mqsc.findings import Kind

_Shape = dict[str, Any]
_TYPES: Final[dict[object, str]] = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    dict: "object",
    list: "array",
}


def _all(shape: object, names: str) -> _Shape:
    """Map each space-separated JSON key in `names` to the same type, for a response schema."""
    return dict.fromkeys(names.split(), shape)


_VERDICT: _Shape = {"verdict": {*Verdict}, "verdict_text": str, "assumption?": str}
_STATE: _Shape = {"state": {*STATES}}
_AMOUNT: _Shape = _STATE | {"disposition": {*Disposition}, "amount": float}
_PUT = _all(str, "qmgr object_name object_qmgr? object_type")
_FULL_PUT = _PUT | {"via": str, "bind": str, "length": int}
_ENDING = _all(str, "qmgr queue cause object owner channel detail fix text") | {
    "disposition": {*Disposition},
    "reason": int,
}
_SHARE = _ENDING | {"share": float}
_FLOW = _VERDICT | {"dispositions": [_SHARE], "doubts": [_ENDING]}
_ROUTE = _all(str, "dest_qmgr channel? xmitq?") | {"is_local": bool, "expected_share": float}
_ADVICE = _all([str], "notes warnings") | {
    "readers": [_all(str, "qmgr queue state")],
    "fix_check?": dict,
}
_EXPLAIN: _Shape = {
    **_FLOW,
    **_ADVICE,
    "plan": _PUT | _all(str, "kind? resolved_object? resolved_qmgr? xmitq?") | {"reason": int},
    "candidates": [_all(str, "dest_qmgr channel? status? why") | {"eliminated_by?": int}],
    "routes": [_ROUTE],
    "excluded_subscriptions": [dict],
    "view": {"*": str},
    "causes": [_all(str, "key text fix")],
    "findings": [_all(str, "key summary fix")],
    "unread_share?": float,
}
_TRACE: _Shape = {
    **_FLOW,
    **_ADVICE,
    "snapshot_id": str,
    "hops": [_PUT | {"hop": int, "reason": int, "routes": [_ROUTE], "visits?": float}],
    "loop": bool,
    "loops": [{"places": [dict], "share": float, "is_closed": bool}],
    "ends": [{"qmgr": str, "queue": str, "share": float}],
    "dead_ends": [_all(str, "qmgr object_name end") | {"reason": int, "share": float}],
    "subscriptions": [_all(str, "qmgr sub_name dest?")],
    "excluded_subscriptions": [dict],
    **_all([_FLOW | {"qmgr": str, "share": float}], "copies replies"),
}
_SIDES = _all(float, "before after")
_LINE: _Shape = {"file": str, "line": int}
_COUNTS = _all(int, "recorded_messages estimated_messages undelivered_messages flows log_entries")
_COMMAND = _LINE | _all(str, "qmgr command written difference") | {"removed": bool}
_FINDINGS = [
    {
        "kind": {*Kind},
        "verdict": {*Verdict},
        "accepted": bool,
        **_all(str, "key text fix qmgr object confirm"),
        "counts": _COUNTS,
        **_all([_COMMAND], "causes safe_order"),
        **_all([str], "senders path accept"),
        "messages": int,
        "flows": [_PUT],
    }
]
_WHAT_IF: _Shape = {
    **_VERDICT,
    "findings": _FINDINGS,
    **_all(
        [_ENDING | {"messages": float, "puts": [_PUT]}], "new_harm unknowns old_problems repaired"
    ),
    "dispositions": [_SIDES | {"disposition": {*Disposition}}],
    **_all(str, "snapshot_id method basis?"),
    **_all([str], "changes down not_simulated"),
    **_all(_SIDES, "outcomes failed waiting without_reader?"),
    **_all([_SIDES], "by_object by_queue_manager by_channel by_reason by_unread_queue stranded"),
    "assertions?": {**_all(int, "assertions passed failed errors"), "results": [dict]},
    "had_outage": bool,
    "notes": [str],
    "busiest_channel": _all(dict, "before? after?"),
    "requests?": _all(int, "total replanned"),
    **_all([dict], "new_hosts changed_objects?"),
    **_all(float, "moved seconds"),
    "mqsc": [_all(str, "qmgr text")],
}
_REPLAY_LINE: _Shape = {"progress?": {"stage": str, "done": int, "total": int}, "error?": str}
_DOUBT: _Shape = {
    "kind": {*DoubtKind},
    **_all(str, "detail remedy since? until? qmgr subject"),
    "size?": int,
}
_QUEUE_DEPTH = _all(str, "qmgr xmitq full_at?") | _all(int, "maxdepth? maxdepth_needed")
_HISTORY: _Shape = {
    **_VERDICT,
    "method": str,
    "changes": [str],
    "applies": _all(str, "since? until?"),
    "progress": _all({"*": float}, "before after"),
    "no_reader": _all(float, "before after"),
    "longest_delay_seconds": _all(float, "before after"),
    "problems": _all([_ENDING | {"messages": float}], "before after"),
    "transmission_queues": _all([_QUEUE_DEPTH], "before after"),
    "doubts": [_DOUBT],
    "seconds": float,
}
_DIAGRAM: _Shape = {
    "is_publication": bool,
    "nodes": [
        {
            "id": int,
            **_all(str, "qmgr target resolves_to decision"),
            "is_reached": bool,
            "eliminated": [{"rule": int, "why": str, "qmgrs": str}],
            "endings": [_SHARE | _STATE],
        }
    ],
    "edges": [
        _all(int, "from to") | _all(str, "channel subscription") | _STATE | {"share?": float}
    ],
}
_CAUSE: _Shape = {
    **_all(str, "kind qmgr object summary fix confirm retry?"),
    "impact": {impact.name.lower() for impact in Impact},
    "key": str,
    "certainty": {"established", "likely"},
    **_all(bool, "may_be_deliberate in_upload?"),
    **_all(int, "messages flow_count"),
    "counts": _COUNTS,
    "applications": [str],
    "root_causes": [_all(str, "cause cause_qmgr cause_object")],
    "flows": [_PUT | _all(float, "share messages estimated")],
    "evidence": [_LINE | {"text": str}],
}
_REVIEW: _Shape = {
    **_VERDICT,
    "failed": bool,
    "findings": _FINDINGS,
    "changes": [_COMMAND],
    **_all(int, "flows_compared flows_changed old_problems"),
    "old_problems_in": str,
    "notes": [str],
    "back_out?": {"scripts": {"*": str}, "limits": [str], "verified": bool},
}
_CHANNEL = _all(str, "qmgr channel dest_qmgr status?") | {"backlog?": int}
_SENDER = _CHANNEL | _STATE | {"chltype": str}
_STATUS = _all(str, "qmgr channel remote_qmgr status")
_RECEIVER = _all(str, "qmgr channel cluster") | {"suspended": bool, "clwlwght": int}
_QUEUE = _all(str, "qmgr queue qtype? cluster?") | _all(int, "curdepth? ipprocs?")
_OBJECTS: _Shape = {"queues": [_QUEUE], "topics": [_all(str, "qmgr topic topicstr? cluster?")]}
_MEMBER: _Shape = {"qmgr": str, "repository_of": [str]}
_COMMON: _Shape = {
    "period?": _all(str, "since? until? first_put? last_put?"),
    "engine": str,
    "skipped_snapshots?": [_all(str, "snapshot_id reason used?")],
}

_DIAGNOSIS = {
    **_VERDICT,
    "snapshot_id": str,
    "scope": str,
    "causes": [_CAUSE],
    "doubts": [_DOUBT],
    "folded": [{"impact": str, "count": int, "examples": [_CAUSE]}],
    "minor_in_logs": [_CAUSE],
    "examined": _all(int, "qmgrs qmgrs_with_status flows messages") | {"text": str},
    "damaged": [_LINE],
    "damaged_count": int,
    "skipped": [_LINE],
    "skipped_count": int,
}
_RESULT: Final[_Shape] = _STATE | {"disposition": {*Disposition}} | _all(float, "messages late")
_SELECTION: Final[_Shape] = {
    "messages": float,
    "is_expected": bool,
    "ends": [_RESULT | _all(str, "final_qmgr final_queue")],
    "senders": [_RESULT | _PUT],
    "totals": [_RESULT],
    "causes": {"*": float},
}
_DOCUMENTS: Final[dict[str, _Shape]] = {
    "lake": {
        **_all(str, "version latest? as_of? status_command"),
        **_all(bool, "has_messages has_outcomes"),
        "time_zone": str,
        "snapshots": [_all(str, "snapshot_id valid_from? status?")],
        "arguments": [str],
        "reasons": {"*": str},
        "tiers": {"*": int},
    },
    "overview": {
        **_all(str, "verdict? verdict_text? assumption?"),
        "ended": [{"qmgr": str}],
        "snapshot_id": str,
        "clusters": [{"cluster": str, "members": int, "repositories": [str]}],
        "totals": {"*": int},
        "channels": [_STATUS],
        "suspended": [_RECEIVER],
        **_all([_QUEUE], "put_disabled without_reader"),
    },
    "diagnose": _DIAGNOSIS,
    "split": {
        **_DIAGNOSIS,
        "split": {
            **_PUT,
            "text": str,
            "messages": int,
            "fix_commands": [str],
            "is_simulated": bool,
            "notes": [str],
            "verdict?": str,
            "destinations": [
                _all(str, "qmgr queue why") | _all(float, "share routed? recorded? after_fix?")
            ],
        },
    },
    "estate": {
        "snapshot_id": str,
        **_all(int, "total with_status"),
        "groups": [
            {
                "id": str,
                "kind": {"cluster", "gateway", "outside", "partner"},
                "clusters": [str],
                "size": int,
                "members": [_MEMBER | _STATE],
            }
        ],
        "links": [_all(str, "from to") | _STATE | {"senders": int, "down": [_SENDER]}],
        "channels": [_SENDER],
    },
    "flows": {
        "snapshot_id": str,
        "unit": {"message", "flow"},
        **_all(int, "flow_count not_followed"),
        **_all(bool, "has_before is_routed"),
        "effect?": {
            **_all(float, "rerouted stopped not_put unread repaired"),
            "queues": [_all(str, "queue from to") | _all(float, "rerouted stopped")],
        },
        "columns": [
            [
                _all(str, "id name object_type disposition state cluster")
                | _all(float, "amount before")
                | {"size": int}
            ]
        ],
        "links": [_AMOUNT | _all(str, "from to")],
        "totals": [_AMOUNT],
        "split": [
            {
                "qmgr": str,
                **_all(float, "amount share"),
                "channels": [{"channel": str, "clwlwght": int}],
                "eliminated": [{"rule": int, "why": str, "senders": str}],
            }
        ],
    },
    "code": _all(str, "title meaning fix") | {"reason?": int},
    "search": {"matches": [_all(str, "kind name qmgr? channel?")]},
    "queue-manager": {
        **_OBJECTS,
        "qmgr": str,
        "is_ended": bool,
        "receivers": [_RECEIVER],
        "senders": [_STATUS],
        "channels": [_SENDER],
    },
    "instances": _OBJECTS | {"name": str, "senders": [{"qmgr": str, "messages": int}]},
    "channel": {
        "name": str,
        "definitions": [_all(str, "qmgr channel chltype conname? xmitq?")],
        "instances": [_SENDER],
    },
    "dependents": {
        "flows": [
            {
                **_FULL_PUT,
                **_STATE,
                "through": [str],
                "share": float,
                "disposition": {*Disposition},
                "messages": float,
                "outage?": {"stops", "unread", "failing", "unknown", "rerouted", "not_put"},
            }
        ],
        **_all(int, "flow_count sender_count recorded_count not_followed"),
        "outage": {"*": int},
        "includes_possible": bool,
    },
    "actions": {
        "objects": [{"title": str, "actions": [_all(str, "label change")]}],
        "weights": [{"channel": str, "clwlwght": int, "change": str}],
    },
    "path": {
        **_FLOW,
        "before?": [_SHARE],
        **_all(_DIAGRAM, "request reply?"),
        "reply_queues": [_all(str, "reply_to reply_to_qmgr")],
        "failing_variants": [_FULL_PUT | _VERDICT],
    },
    "explain": _EXPLAIN,
    "trace": _TRACE,
    "what-if": _WHAT_IF,
    "what-if/check": {"has_effect": bool},
    "traffic/hosts": {
        "charts": [
            {
                "name": str,
                **_all(list, "drawing narrow_drawing"),
                "shares": [
                    {
                        **_all(str, "host? starts_at ends_at reason"),
                        **_all(
                            float, "share expected_share messages arrived delayed waiting failed"
                        ),
                        "chosen_on": [str],
                    }
                ],
                "share_count": int,
            }
        ],
        "compared": int,
    },
    "traffic/grid": {"drawing?": list, "narrow_drawing?": list, "notes": [str]},
    "traffic/messages": {
        "messages": [
            {
                **_PUT,
                **_all(str, "message? put_time message_id? own_message_id? subscription?"),
                "delay_seconds?": int,
                **_all(str, "final_qmgr final_queue"),
                **_all(int, "put_seq final_reason"),
                "disposition": {*Disposition},
                "copies": float,
                "kept": dict,
            }
        ],
        "is_complete": bool,
        "kept_columns": [str],
    },
    "what-if/explain": _all(_EXPLAIN, "before after"),
    "what-if/trace": _all(_TRACE, "before after"),
    "review": _REVIEW,
    "diff/review": _REVIEW,
    "findings": {
        "snapshot_id": str,
        "is_validated": bool,
        "gates": [
            {
                **_all(str, "gate severity title? why? remedy? error?"),
                "failing?": int,
                "rows": [_all(str, "qmgr? channel? queue? topic? cluster? detail?")],
            }
        ],
    },
    "diff": {
        **_all(str, "from to"),
        "counts": dict,
        "objects": [_all(str, "change qmgr? location text")],
        "changes": [_all(str, "table change attribute?") | {"key": dict}],
    },
    "traffic": {
        **_VERDICT,
        **_all(int, "outcomes failed"),
        "dispositions": [{"disposition": {*Disposition}, "messages": float}],
        "dispositions_expected": bool,
        "progress": _all(float, "arrived arrived_late waiting failed longest_delay_seconds?"),
        "episodes": [
            {
                **_all(str, "key since? until? text cause fix"),
                "severity": {*FindingSeverity},
                "verdict": {*Verdict},
                "findings": [_all(str, "key kind severity subject text") | {"is_accepted": bool}],
            }
        ],
        "days": [_all(str, "put_date feed headline") | {"verdict": {*Verdict}, "messages": float}],
        "now": _VERDICT,
        "doubts": [_DOUBT],
        "diagnosis?": _DIAGNOSIS,
        "history": {
            **_all(float, "messages not_arrived bucket_seconds"),
            "time_zone": str,
            "causes": [
                _CAUSE
                | _all(str, "id status_text first_put? last_put? snapshot_id?")
                | {"status": {*GROUPS}, "routed_messages": float, "qmgrs": [str]}
            ],
            "bars": [_all(str, "from result cause progress") | {"messages": float}],
            "progress": _all(float, "arrived arrived_late waiting failed"),
            "basis": str,
            "puts": [_PUT | {"messages": float}],
            "outages": [
                _all(str, "outage cause started_at ended_at? would_fill_at? no_other_route?")
                | _all(int, "channels peak_backlog sent moved waiting failed")
                | {"longest_delay_seconds?": float, "points": [{"at": str, "backlog": int}]}
            ],
            "marks": [_all(str, "snapshot_id valid_from base?") | {"count": int}],
        },
        "problems": [_ENDING | {"messages": float}],
        "problems_by_cause": [_ENDING | {"messages": float, "qmgrs": str}],
        "rejected": {"*": int},
        "why_rejected": {"*": str},
        "puts": [_PUT | {"messages": float}],
        "failures": [_all(str, "qmgr object_name") | _all(int, "reason messages")],
    },
}
_RESPONSES: Final[_Shape] = {
    **{name: shape | _COMMON for name, shape in _DOCUMENTS.items()},
    "traffic/flows": without_keys(_DOCUMENTS["flows"], ["snapshot_id"])
    | {"selection?": _SELECTION}
    | _COMMON,
    "where": [
        {
            **_COMMON,
            **_all(str, "key? qmgr? object_name? put_time? state summary"),
            "put_seq?": int,
            "hops": [{"hop": int, "qmgr": str, "state": str}],
        }
    ],
    "what-if/replay": _REPLAY_LINE | {"result?": _WHAT_IF},
    "what-if/history": _REPLAY_LINE | {"result?": _HISTORY},
}


def responses(name: str, media_type: str = "application/json") -> dict[int | str, _Shape]:
    """Return FastAPI's `responses` argument, with the JSON Schema, for the endpoint /api/NAME."""
    return {200: {"content": {media_type: {"schema": _json_schema(_RESPONSES[name])}}}}


def _json_schema(shape: object) -> _Shape:
    """Convert a shorthand of Python types, lists, sets (enums) and dicts to JSON Schema."""
    if isinstance(shape, list):
        return {"type": "array", "items": _json_schema(shape[0])}
    if isinstance(shape, set):
        return {"type": "string", "enum": sorted(map(str, shape))}
    if not isinstance(shape, dict):
        return {"type": _TYPES[shape]}
    if "*" in shape:
        return {"type": "object", "additionalProperties": _json_schema(shape["*"])}
    required = {key: _json_schema(inner) for key, inner in shape.items() if not key.endswith("?")}
    optional = {
        key[:-1]: {"anyOf": [_json_schema(inner), {"type": "null"}]}
        for key, inner in shape.items()
        if key not in required
    }
    return {"type": "object", "properties": required | optional, "required": [*required]}
