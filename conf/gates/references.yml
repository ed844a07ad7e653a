# Checks references between the tables of a snapshot. Each rule's `sql` returns the failing rows,
# and an optional `detail` column describes the problem. The tables and views that rules can query
# are defined in clwl_spark/lakehouse/validate/views.py.
suite: references
rules:
  - id: channel-owner
    title: The queue manager of every CLUSRCVR is in queue_managers.
    why: Without that row, clwl assumes MQ's defaults for CLWLUSEQ, CLWLMRUC and DEFXMITQ.
    remedy: >-
      Ingest the queue manager's ALTER QMGR command or DISPLAY QMGR output, or DISPLAY CLUSQMGR
      output from a full repository.
    runs_on: any
    sql: |
      SELECT k.qmgr, k.channel, k.cluster, k.qmgr || ' has no row in queue_managers' AS detail
      FROM cluster_channels k LEFT JOIN queue_managers m ON m.qmgr = k.qmgr
      WHERE m.qmgr IS NULL
  - id: one-attribute-set
    title: A CLUSRCVR has the same attributes in all its clusters.
    why: A channel has a single definition, so different values mean that one row is out of date.
    remedy: Ingest the channel's current definition again.
    runs_on: any
    sql: |
      SELECT qmgr, channel, 'CLWLRANK ' || MIN(clwlrank) || ' to ' || MAX(clwlrank)
        || ', CLWLPRTY ' || MIN(clwlprty) || ' to ' || MAX(clwlprty)
        || ', CLWLWGHT ' || MIN(clwlwght) || ' to ' || MAX(clwlwght)
        || ', NETPRTY ' || MIN(netprty) || ' to ' || MAX(netprty)
        || ', CONNAME ' || MIN(conname) || ' to ' || MAX(conname) AS detail
      FROM cluster_channels GROUP BY qmgr, channel
      HAVING MIN(clwlrank) <> MAX(clwlrank) OR MIN(clwlprty) <> MAX(clwlprty)
        OR MIN(clwlwght) <> MAX(clwlwght) OR MIN(netprty) <> MAX(netprty)
        OR MIN(NULLIF(conname, '')) <> MAX(conname)
  - id: namelist
    title: Every namelist that an object refers to is defined.
    why: Without the namelist, the object's clusters are unknown, so it is missing from all of them.
    remedy: Ingest the queue manager's DEFINE NAMELIST commands together with its other objects.
    runs_on: any
    # The pattern also matches the spelling "name list", which older lakes have stored.
    sql: |
      SELECT file, line, text, reason AS detail FROM ingest_rejects
      WHERE reason LIKE '%defines this name%list%'
  - id: rejected-piece
    severity: warn
    title: No statement in the ingested files was rejected.
    why: The object in a rejected statement is missing from the snapshot.
    remedy: Correct the statement and ingest again. Use clwl ingest --strict to fail on such files.
    runs_on: any
    sql: |
      SELECT file, line, text, reason AS detail FROM ingest_rejects
      WHERE reason NOT LIKE '%defines this name%list%'
  - id: alias-target
    severity: warn
    title: The TARGET of every QALIAS exists.
    why: A put to the alias fails with 2082, or with 2001 if the target is an alias or a model queue.
    remedy: >-
      Define the target. A remote target must be in a cluster that the alias's queue manager belongs
      to. If the alias is unused, run DELETE QALIAS('<alias>') (warning: messages already on their
      way to this queue become undeliverable).
    runs_on: any
    sql: |
      SELECT DISTINCT a.qmgr, a.queue, a.target, 'no queue ' || a.target || ' is visible' AS detail
      FROM queues a
      WHERE a.qtype = 'QALIAS' AND a.target <> '' AND a.queue NOT LIKE 'SYSTEM.%'
        AND NOT EXISTS (SELECT 1 FROM queues o WHERE o.qmgr = a.qmgr AND o.queue = a.target
                        AND o.qtype IN ('QLOCAL', 'QREMOTE'))
        AND NOT EXISTS (SELECT 1 FROM queues o JOIN members m ON m.cluster = o.cluster
                        WHERE o.queue = a.target AND o.qmgr <> a.qmgr AND m.qmgr = a.qmgr
                        AND NOT (o.qtype = 'QREMOTE' AND o.rname = ''))
        AND NOT EXISTS (SELECT 1 FROM topics t WHERE t.qmgr = a.qmgr AND t.topic = a.target)
        AND NOT EXISTS (SELECT 1 FROM topics t JOIN members m ON m.cluster = t.cluster
                        WHERE t.topic = a.target AND m.qmgr = a.qmgr)
  - id: remote-queue-manager
    severity: warn
    title: The RQMNAME of every QREMOTE can be resolved.
    why: Otherwise a put to the queue fails with 2087 (MQRC_UNKNOWN_REMOTE_Q_MGR).
    remedy: Correct RQMNAME, set XMITQ, or define a queue manager alias with that name.
    runs_on: any
    sql: |
      WITH reached AS (
        SELECT DISTINCT q.qmgr, q.rqmname FROM queues q JOIN members x ON x.qmgr = q.qmgr
        JOIN members y ON y.qmgr = q.rqmname AND y.cluster = x.cluster WHERE q.qtype = 'QREMOTE')
      SELECT DISTINCT r.qmgr, r.queue, r.rqmname, 'no route to ' || r.rqmname AS detail
      FROM queues r LEFT JOIN reached w ON w.qmgr = r.qmgr AND w.rqmname = r.rqmname
      WHERE r.qtype = 'QREMOTE' AND r.rqmname <> '' AND r.xmitq = '' AND r.rqmname <> r.qmgr
        AND w.qmgr IS NULL
        AND NOT EXISTS (SELECT 1 FROM queues o WHERE o.qmgr = r.qmgr AND o.queue = r.rqmname
                        AND (o.usage = 'XMITQ' OR (o.qtype = 'QREMOTE' AND o.rname = ''
                             AND o.queue <> r.queue)))
        AND NOT EXISTS (SELECT 1 FROM queues o JOIN members m ON m.cluster = o.cluster
                        WHERE o.queue = r.rqmname AND o.qtype = 'QREMOTE' AND o.rname = ''
                        AND o.qmgr <> r.qmgr AND m.qmgr = r.qmgr)
        AND NOT EXISTS (SELECT 1 FROM queue_managers d
                        WHERE d.qmgr = r.qmgr AND d.defxmitq <> '')
  - id: transmission-queue
    severity: warn
    title: The XMITQ of every QREMOTE is a transmission queue on the same queue manager.
    why: >-
      A put to the QREMOTE fails with 2196 if the XMITQ is missing, or with 2091 or 2092 if it has
      the wrong type or usage.
    remedy: DEFINE QLOCAL('<xmitq>') USAGE(XMITQ), or correct the name.
    runs_on: any
    sql: |
      SELECT DISTINCT r.qmgr, r.queue, r.xmitq, 'no transmission queue ' || r.xmitq AS detail
      FROM queues r
      WHERE r.qtype = 'QREMOTE' AND r.xmitq <> ''
        AND NOT EXISTS (SELECT 1 FROM queues x WHERE x.qmgr = r.qmgr AND x.queue = r.xmitq
                        AND x.usage = 'XMITQ')
  - id: default-transmission-queue
    severity: warn
    title: DEFXMITQ names a transmission queue on the same queue manager.
    why: Otherwise puts to unknown queue managers fail with 2197, 2198 or 2199.
    remedy: DEFINE QLOCAL('<xmitq>') USAGE(XMITQ), or ALTER QMGR DEFXMITQ(' ').
    runs_on: any
    sql: |
      SELECT m.qmgr, m.defxmitq, 'no transmission queue ' || m.defxmitq AS detail
      FROM queue_managers m
      WHERE m.defxmitq <> ''
        AND NOT EXISTS (SELECT 1 FROM queues x WHERE x.qmgr = m.qmgr AND x.queue = m.defxmitq
                        AND x.usage = 'XMITQ' AND x.queue <> 'SYSTEM.CLUSTER.TRANSMIT.QUEUE')
  - id: associated-transmission-queue
    severity: warn
    title: The transmission queue named in a channel's status exists.
    why: Otherwise clwl reports messages waiting on a queue that is not defined.
    remedy: >-
      Ingest the queue manager's definitions and channel status again. They were probably captured
      at different times.
    runs_on: any
    sql: |
      SELECT s.qmgr, s.channel, s.remote_qmgr, 'no transmission queue ' || s.xmitq AS detail
      FROM channel_status s JOIN defined d ON d.qmgr = s.qmgr
      WHERE s.xmitq <> '' AND s.xmitq NOT LIKE 'SYSTEM.CLUSTER.TRANSMIT%'
        AND NOT EXISTS (SELECT 1 FROM queues x WHERE x.qmgr = s.qmgr AND x.queue = s.xmitq
                        AND x.usage = 'XMITQ')
  - id: status-of-unknown-channel
    severity: warn
    title: Every CLUSSDR status matches a known CLUSRCVR.
    why: Routing ignores an unmatched status, and treats the channel it was meant for as INACTIVE.
    remedy: Ingest the remote CLUSRCVR, or remove the status of deleted channels from the input.
    runs_on: any
    sql: |
      SELECT s.qmgr, s.channel, s.remote_qmgr, s.status,
        CASE WHEN s.remote_qmgr = '' THEN 'its status has no RQMNAME'
          ELSE s.remote_qmgr || ' has no CLUSRCVR ' || s.channel END AS detail
      FROM channel_status s
      WHERE s.chltype = 'CLUSSDR' AND s.remote_qmgr NOT LIKE 'SYSTEM.TEMPQMGR%'
        AND s.remote_qmgr NOT LIKE 'SYSTEM.TEMPUUID%'
        AND NOT EXISTS (SELECT 1 FROM cluster_channels k
                        WHERE k.channel = s.channel AND k.qmgr = s.remote_qmgr)
  - id: queue-outside-its-cluster
    kind: lint
    severity: warn
    title: A queue is shared only in clusters that its queue manager belongs to.
    why: >-
      Otherwise no cluster channel reaches the instance and it gets no messages. If it is the only
      instance, puts fail with 2270.
    remedy: Define a CLUSRCVR in that cluster, or remove the queue from the cluster.
    runs_on: any
    sql: |
      SELECT q.qmgr, q.queue, q.cluster, q.qmgr || ' has no CLUSRCVR in ' || q.cluster AS detail
      FROM queues q LEFT JOIN members m ON m.cluster = q.cluster AND m.qmgr = q.qmgr
      WHERE q.cluster <> '' AND m.qmgr IS NULL
  - id: topic-outside-its-cluster
    kind: lint
    severity: warn
    title: A topic is shared only in clusters that its queue manager belongs to.
    why: Otherwise no cluster channel reaches the topic's host.
    remedy: Define a CLUSRCVR in that cluster, or remove the topic from the cluster.
    runs_on: any
    sql: |
      SELECT t.qmgr, t.topic, t.cluster, t.qmgr || ' has no CLUSRCVR in ' || t.cluster AS detail
      FROM topics t LEFT JOIN members m ON m.cluster = t.cluster AND m.qmgr = t.qmgr
      WHERE t.cluster <> '' AND m.qmgr IS NULL
  - id: proxy-destination
    severity: warn
    title: Every proxy subscription refers to a cluster member.
    why: Otherwise publications are copied for a queue manager that cannot receive them.
    remedy: >-
      If the subscribing queue manager is still a member, ingest its definitions. Otherwise run
      REFRESH QMGR TYPE(PROXYSUB) where the subscription is. This resynchronizes all its proxy
      subscriptions, so choose a quiet time.
    runs_on: any
    sql: |
      SELECT s.qmgr, s.sub_name, s.dest_qmgr, s.dest_qmgr || ' is not in any cluster' AS detail
      FROM subscriptions s LEFT JOIN (SELECT DISTINCT qmgr FROM members) m ON m.qmgr = s.dest_qmgr
      WHERE s.subtype = 'PROXY' AND m.qmgr IS NULL
  - id: subscription-destination
    severity: warn
    title: The destination queue of a subscription is defined.
    why: Otherwise its publications cannot be delivered (2085).
    remedy: >-
      Define the queue, or run DELETE SUB('<subscription>') (warning: the subscriber stops receiving
      publications, and unread ones can be lost).
    runs_on: any
    sql: |
      SELECT s.qmgr, s.sub_name, s.dest, 'no queue ' || s.dest AS detail
      FROM subscriptions s
      WHERE s.subtype = 'USER' AND s.dest <> '' AND s.dest NOT LIKE 'SYSTEM.%'
        AND s.dest_qmgr IN ('', s.qmgr)
        AND NOT EXISTS (SELECT 1 FROM queues q WHERE q.qmgr = s.qmgr AND q.queue = s.dest)
        AND NOT EXISTS (SELECT 1 FROM queues q JOIN members m ON m.cluster = q.cluster
                        WHERE q.queue = s.dest AND m.qmgr = s.qmgr)
  - id: stale-queue
    severity: warn
    title: Other queue managers' view of a cluster queue matches its definition.
    why: A queue manager with an outdated copy routes messages using the old attributes.
    remedy: >-
      Check the channels between that queue manager and the full repositories. Then run on it
      REFRESH CLUSTER('<cluster>') (warning: puts can fail until the cluster cache is rebuilt).
    runs_on: any
    # A row's source lists the values that ingest filled in from a repository or a definition.
    sql: |
      WITH stated AS (
        SELECT observer, qmgr, queue, cluster,
          CASE WHEN source LIKE '%, cached:% clwlrank%'
            OR source LIKE '%, as defined:% clwlrank%' THEN NULL ELSE clwlrank END AS clwlrank,
          CASE WHEN source LIKE '%, cached:% clwlprty%'
            OR source LIKE '%, as defined:% clwlprty%' THEN NULL ELSE clwlprty END AS clwlprty,
          CASE WHEN source LIKE '%, cached:% defbind%'
            OR source LIKE '%, as defined:% defbind%' THEN NULL ELSE defbind END AS defbind,
          CASE WHEN source LIKE '%, cached:% put_enabled%'
            OR source LIKE '%, as defined:% put_enabled%' THEN NULL ELSE put_enabled END AS put_enabled
        FROM queues_raw)
      SELECT v.observer, v.qmgr, v.queue, v.cluster, 'seen with CLWLRANK '
        || COALESCE(v.clwlrank, d.clwlrank, 0) || ', CLWLPRTY '
        || COALESCE(v.clwlprty, d.clwlprty, 0) || ', DEFBIND '
        || COALESCE(v.defbind, d.defbind, 'OPEN') || ', PUT('
        || CASE WHEN COALESCE(v.put_enabled, d.put_enabled, TRUE) THEN 'ENABLED'
           ELSE 'DISABLED' END || ')' AS detail
      FROM stated v JOIN stated d ON d.qmgr = v.qmgr AND d.queue = v.queue
        AND d.cluster = v.cluster AND d.observer = '*'
      WHERE v.observer <> '*' AND (v.clwlrank <> COALESCE(d.clwlrank, 0)
        OR v.clwlprty <> COALESCE(d.clwlprty, 0) OR v.defbind <> COALESCE(d.defbind, 'OPEN')
        OR v.put_enabled <> COALESCE(d.put_enabled, TRUE))
  - id: stale-channel
    severity: warn
    title: Other queue managers' view of a CLUSRCVR matches its definition.
    why: A CLUSSDR keeps the old attributes of a changed CLUSRCVR until it restarts.
    remedy: >-
      Restart the channel on the queue manager with the outdated view. If that does not help, run
      REFRESH CLUSTER('<cluster>') (warning: puts can fail until the cluster cache is rebuilt).
    runs_on: any
    sql: |
      WITH stated AS (
        SELECT observer, qmgr, channel, cluster,
          CASE WHEN source LIKE '%, cached:% clwlrank%'
            OR source LIKE '%, as defined:% clwlrank%' THEN NULL ELSE clwlrank END AS clwlrank,
          CASE WHEN source LIKE '%, cached:% clwlprty%'
            OR source LIKE '%, as defined:% clwlprty%' THEN NULL ELSE clwlprty END AS clwlprty,
          CASE WHEN source LIKE '%, cached:% clwlwght%'
            OR source LIKE '%, as defined:% clwlwght%' THEN NULL ELSE clwlwght END AS clwlwght,
          CASE WHEN source LIKE '%, cached:% netprty%'
            OR source LIKE '%, as defined:% netprty%' THEN NULL ELSE netprty END AS netprty
        FROM cluster_channels_raw)
      SELECT v.observer, v.qmgr, v.channel, v.cluster, 'seen with CLWLRANK '
        || COALESCE(v.clwlrank, d.clwlrank, 0) || ', CLWLPRTY '
        || COALESCE(v.clwlprty, d.clwlprty, 0) || ', CLWLWGHT '
        || COALESCE(v.clwlwght, d.clwlwght, 50) || ', NETPRTY '
        || COALESCE(v.netprty, d.netprty, 0) AS detail
      FROM stated v JOIN stated d ON d.qmgr = v.qmgr
        AND d.channel = v.channel AND d.cluster = v.cluster AND d.observer = '*'
      WHERE v.observer <> '*' AND (v.clwlrank <> COALESCE(d.clwlrank, 0)
        OR v.clwlprty <> COALESCE(d.clwlprty, 0) OR v.clwlwght <> COALESCE(d.clwlwght, 50)
        OR v.netprty <> COALESCE(d.netprty, 0))
