"""Exactly-once routing: what runs have read, written and lost, and one run at a time.

It takes the progress of each run and the changes to a lake's input. It stores `runs`,
`data_changes` and the routing state. Start with `runs`. `intake` finds the messages that are still
to be routed, and `staleness` the results that must be routed again.
"""
