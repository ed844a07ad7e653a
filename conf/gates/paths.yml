# Checks on whole paths. The tables `flows` and `findings` come from the path engine, and are
# described in clwl_spark/lakehouse/validate/views.py. `clwl diagnose` reports the same findings.
suite: paths
rules:
  - id: dead-end
    kind: lint
    severity: warn
    title: Every queue, alias and topic that an application can open leads to a destination.
    why: Otherwise its messages are refused, wait, loop or are dead-lettered, possibly several hops away.
    remedy: Run clwl diagnose for the causes and their fixes, or clwl trace to follow one put.
    runs_on: any
    sql: |
      WITH ends AS (
        SELECT object_type, COALESCE(NULLIF(object_qmgr, ''), object_name) AS name, detail,
          MIN(qmgr) AS sender, MAX(CASE WHEN end_qmgr = qmgr THEN 0 ELSE 1 END) AS is_remote
        FROM flows WHERE is_harm GROUP BY object_type, object_name, object_qmgr, detail)
      SELECT sender AS qmgr, CASE WHEN object_type = 'QUEUE' THEN name END AS queue,
        CASE WHEN object_type = 'TOPIC' THEN name END AS topicstr, detail
      FROM ends ORDER BY is_remote DESC, sender, name, detail
  - id: channel-cannot-start
    kind: lint
    severity: warn
    title: The definitions of both ends let each channel start and put its messages.
    why: Otherwise the channel retries, and its messages wait.
    remedy: Correct the definition. Run clwl diagnose for the command.
    runs_on: any
    sql: |
      SELECT qmgr, object, detail FROM findings
      WHERE kind LIKE 'channel-%' AND kind <> 'channel-down'
  - id: dead-letter-queue
    kind: lint
    severity: warn
    title: A queue manager's dead-letter queue can take messages.
    why: Otherwise one undeliverable message stops its channel.
    remedy: Define the queue that DEADQ names, enable it for puts and keep it from filling up.
    runs_on: any
    sql: |
      SELECT qmgr, object, detail FROM findings WHERE kind = 'dead-letter-queue'
  - id: missing-object
    kind: lint
    severity: warn
    title: Attributes such as INITQ, PROCESS, TRIGDATA and BOQNAME name usable objects.
    why: MQ accepts any name, and fails only when it first needs the object.
    remedy: Correct the name, or define the object.
    runs_on: any
    sql: |
      SELECT qmgr, object, detail FROM findings WHERE kind = 'reference'
  - id: long-message
    kind: lint
    severity: warn
    title: A message that both its sender and its destination queue allow fits the whole path.
    why: Otherwise the put succeeds, and the message is dead-lettered or blocks its channel.
    remedy: Raise MAXMSGL on every queue manager, transmission queue and channel of the path.
    runs_on: any
    sql: |
      SELECT qmgr, object, detail FROM findings WHERE kind = 'maxmsgl'
  - id: starved-instance
    kind: lint
    severity: warn
    title: No rank, priority, suspension or unshared queue keeps messages from an instance.
    why: Such settings can be deliberate, but are often left over from maintenance or a test.
    remedy: If the setting is no longer needed, run clwl diagnose for the command that undoes it.
    runs_on: any
    # some-put-disabled reports PUT(DISABLED).
    sql: |
      SELECT qmgr, object, detail FROM findings
      WHERE kind IN ('stray-queue', 'unshared-instance')
        OR (kind LIKE 'starved-by-%' AND kind <> 'starved-by-put')
  - id: stale-cache
    kind: lint
    severity: warn
    title: Cluster caches list only current objects, with their owners' addresses and topics.
    why: A queue manager routes by its cache, so it can use an old address or a withdrawn queue.
    remedy: Run clwl diagnose for the record that differs, and for how to bring it up to date.
    runs_on: any
    # stale-queue and stale-channel report the workload attributes.
    sql: |
      SELECT qmgr, object, detail FROM findings WHERE kind = 'stale-cache' AND impact <> 'noise'
