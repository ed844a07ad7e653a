"""Write and list a lake's snapshots, and record when their facts were captured.

It takes topology tables from `ingest`, or changes from `events`, and stores them with a row in
`snapshots`. Start with `write`. A capture that changes nothing is in `repeats` instead. Snapshots
without storage are in `clwl_spark.snapshots`.
"""
