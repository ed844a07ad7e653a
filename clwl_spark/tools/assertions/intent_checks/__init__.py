"""Check the assertions about traffic: shares of all senders, standbys and loads.

`proposed` checks a file against one topology, and `hourly` against a period's real messages. Both
expand wildcards with `targets`, and ask `flows` where a put should go. `gates` turns the results
into gates. The syntax, and the assertions about one put, are in `tools.assertions`.
"""
