"""The step `route`: route a lake's new messages, exactly once.

It takes the pending rows of `messages`, the snapshots and the routing state. It stores plans,
`outcomes`, `hops`, their counts and the new state. The choices are made in `clwl_spark.routing`.

Start with `run`. It has one of the `engines` route each batch, and `commit` then stores the results
in an order that a killed run can resume.
"""
