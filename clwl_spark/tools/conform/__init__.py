"""Compare predicted destinations with the ones that MQ recorded.

A *choice* is one run of the workload algorithm. Each unbound message is a choice, but all the
messages of a bound handle or group share one. Throughout the package, `pairs` has each of MQ's
records next to its predicted outcome, and the *tally* counts those pairs by put and route.
"""
