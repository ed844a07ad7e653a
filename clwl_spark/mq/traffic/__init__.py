"""Parse what MQ records about traffic: events, statistics, traces and spans.

Source: IBM MQ documentation, "Event messages", "Monitoring performance"; amqsevt's JSON output;
OpenTelemetry, semantic conventions for messaging.
"""
