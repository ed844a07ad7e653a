"""Review a change to MQ definitions before it is deployed.

An *environment* is a separate set of queue managers in a repository, such as test or prod.
"""
