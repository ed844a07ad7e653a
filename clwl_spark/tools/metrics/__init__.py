"""A lake's metrics, for Prometheus and OpenTelemetry."""
