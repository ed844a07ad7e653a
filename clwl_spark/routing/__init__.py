"""The transformation: messages and routing state in; outcomes, hops and new state out.

It needs no lake. Start with `router`, which routes a user's DataFrame. `pipeline` does the same for
a lake. A message passes through these modules in order:

1. `intake` rejects it (`reject_rules`) or gives it a plan ID.
2. `plan_maker` creates missing plans, and `plan_cache` collects them as each sender's *facts*.
3. `blocks` packs it into a *block* with others of its *bucket*, a group of senders that share a
   task. `transform` brings each bucket's blocks, facts and state together on Spark.
4. `bucket` routes them. It sorts them one `window` at a time, drops `duplicates` and looks up
   `bindings`. Then `sender` runs MQ's choice on the arrays of `bucket_plans`, and asks the
   `message_exit` if there is one.
5. `answers` encodes the result, and `output` unpacks it into a row of `outcomes`.

With hops, a gateway's choices depend on the messages of all senders, so steps 4 and 5 differ:

- `starts` lists the batch's distinct first puts. `transitions` compiles their routes into a table,
  for which `legs` and `hops` work out where each route ends or continues.
- `turns` merges the senders' messages by time, and the `walker` follows each one to its end. This
  runs in one task, and emits only integers.
- `hop_rows` turns those into rows of `outcomes` and `hops`, in any number of tasks.

`state` is what a sender keeps between batches, and `state_frames` is its form as a DataFrame.

A docstring such as "(messages,)" gives the shape of an array. "Index" means a position in the
arrays of `BucketPlans`.
"""
