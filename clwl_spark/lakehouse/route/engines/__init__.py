"""The two routing engines: the embedded engine with its worker processes, and Spark.

Each takes a batch of messages, and passes its results to `commit`. Start with `choose`, and then
read `embedded` or `spark`. Both get their plans from `plans`, and their later hops from `walks`.
"""
