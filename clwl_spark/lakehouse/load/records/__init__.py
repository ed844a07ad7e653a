"""Convert MQ's own records (activity trace, events, statistics) into rows of the lake's tables.

It takes the records that `clwl_spark.mq.traffic` has parsed, and stores nothing. Start with
`parts`; `operations` and `trace_puts` turn a trace's calls into puts.
"""
