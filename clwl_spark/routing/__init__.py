"""The transformation: messages and routing state in; outcomes, hops and new state out.

It needs no lake. Start with `router`, which routes a user's DataFrame, and then read `transform`,
which runs the stages on Spark. `lakehouse` calls the same stages for a lake.

`planning` turns a put into a plan, and `paths` joins the plans of several queue managers. Neither
sees single messages. Each other folder is a stage that a message passes through:

1. `intake` validates the message, and either rejects it or gives it a plan ID.
2. `plans` creates the missing plans, and collects each sender's plans as its *facts*.
3. `links` is needed only with hops. It joins the plans into a transition table, in which each route
   either ends or leads to a plan on the next queue manager.
4. `transport` packs the message into a *block* with others of its *bucket*, a group of senders that
   share a task. That task sorts its blocks one *window* of messages at a time.
5. `choice` drops duplicates, looks up bindings and runs MQ's choice for each sender. With hops,
   `walk` extends it: a gateway's choices depend on the messages of all senders. So tasks sort
   slices of time, and one task follows each message to its end. Both produce only integers.
6. `results` turns those integers into rows of `outcomes` and `hops`, in any number of tasks.

The other modules:

- `stream_checkpoint` lets a checkpoint of first hops keep that limit.
- `options` has the options of a run.
- `state` is what a sender keeps between batches, including its `stored_bindings`. `state_frames` is
  its form as a DataFrame.
- `arrow_rows` has the conversions of Arrow tables that all stages use.
- `topology_tables` builds the DataFrames of a topology's snapshots, plans and candidates.
- `replan` and `stored_endings` recover the plans and explanations behind results that were stored.

In docstrings, "(messages,)" gives the shape of an array. An *index* of a sender, plan or route is
its position in the arrays of `plans.bucket_plans.BucketPlans`.
"""
