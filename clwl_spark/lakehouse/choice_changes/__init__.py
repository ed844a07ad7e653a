"""The changes of definitions and status that altered the choice of hosts, and what they moved.

It takes a period's snapshots, plans and counts, and stores nothing. Start with `listing`. `edits`
finds what changed in the topology, and `effects` what that did to one queue manager's choice.
"""
