"""Fill a lake with the sample cluster, and follow it through an outage."""
