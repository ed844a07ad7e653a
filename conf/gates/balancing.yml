# Lint rules for queues, topics and the attributes that control workload balancing.
suite: balancing
rules:
  - id: instances-defbind
    kind: lint
    severity: warn
    title: All instances of a queue have the same DEFBIND.
    why: >-
      Otherwise a message's binding depends on which instance the putting queue manager reads it
      from.
    remedy: Alter the instances so that they have the same DEFBIND.
    runs_on: any
    sql: |
      SELECT queue, cluster, MIN(defbind) || ' and ' || MAX(defbind) AS detail
      FROM instances GROUP BY queue, cluster HAVING COUNT(DISTINCT defbind) > 1
  - id: instances-clwluseq
    kind: lint
    severity: warn
    title: All instances of a queue have the same CLWLUSEQ.
    why: Otherwise puts are balanced on some queue managers and stay local on others.
    remedy: >-
      Use ALTER QLOCAL('<queue>') to set CLWLUSEQ(LOCAL) on all instances, or CLWLUSEQ(ANY) on all.
    runs_on: any
    sql: |
      WITH in_effect AS (
        SELECT i.queue, i.cluster, COALESCE(NULLIF(i.clwluseq, 'QMGR'), g.clwluseq) AS clwluseq
        FROM instances i LEFT JOIN queue_managers_as_seen g ON g.qmgr = i.qmgr AND g.observer = '*'
        WHERE i.qtype = 'QLOCAL')
      SELECT queue, cluster, MIN(clwluseq) || ' and ' || MAX(clwluseq) AS detail FROM in_effect
      GROUP BY queue, cluster HAVING COUNT(DISTINCT clwluseq) > 1
  - id: some-put-disabled
    kind: lint
    severity: warn
    title: No instance of a queue is put-disabled while others are enabled.
    why: The other instances take its share. It may have been left disabled after maintenance.
    remedy: >-
      ALTER QLOCAL('<queue>') PUT(ENABLED), or remove the instance from the cluster. Use QALIAS or
      QREMOTE for an instance of that type.
    runs_on: any
    sql: |
      SELECT DISTINCT i.qmgr, i.queue, i.cluster, 'put-disabled' AS detail FROM instances i
      JOIN (SELECT queue, cluster FROM instances WHERE put_enabled GROUP BY queue, cluster) e
        ON e.queue = i.queue AND e.cluster = i.cluster
      WHERE NOT i.put_enabled
  - id: all-put-disabled
    kind: lint
    severity: warn
    title: A cluster queue has at least one put-enabled instance.
    why: Otherwise every put fails with 2268 (MQRC_CLUSTER_PUT_INHIBITED).
    remedy: >-
      Run ALTER QLOCAL('<queue>') PUT(ENABLED) on at least one instance. To retire the queue, remove
      it from the cluster. Use QALIAS or QREMOTE for an instance of that type.
    runs_on: any
    sql: |
      SELECT queue, cluster, COUNT(DISTINCT qmgr) || ' instances, all put-disabled' AS detail
      FROM instances GROUP BY queue, cluster
      HAVING SUM(CASE WHEN put_enabled THEN 1 ELSE 0 END) = 0
  - id: weight-of-many-queues
    kind: lint
    severity: warn
    title: A channel with a CLWLWGHT other than 50 serves only one queue.
    why: >-
      The weight belongs to the channel, so it changes the shares of every queue reached over that
      channel.
    remedy: Give the queue that needs the weight its own cluster and CLUSRCVR.
    runs_on: any
    sql: |
      SELECT i.qmgr, i.channel, MIN(i.cluster) AS cluster, 'CLWLWGHT ' || MIN(i.clwlwght)
        || ' for ' || COUNT(DISTINCT i.queue) || ' queues' AS detail
      FROM instances i JOIN (SELECT queue, cluster FROM instances
        GROUP BY queue, cluster HAVING COUNT(DISTINCT qmgr) > 1) s
        ON s.queue = i.queue AND s.cluster = i.cluster
      WHERE i.clwlwght <> 50
      GROUP BY i.qmgr, i.channel HAVING COUNT(DISTINCT i.queue) > 1
  - id: rank-behind-stopped
    kind: lint
    severity: warn
    title: At least one of the highest-ranked channels to a queue is available.
    why: >-
      MQ checks CLWLRANK before channel status, so messages wait on the transmission queue even
      though other channels are running.
    remedy: >-
      Start the channel or lower its CLWLRANK. To prefer a channel but allow failover, use CLWLPRTY.
    runs_on: any
    sql: |
      SELECT qmgr, queue, MIN(cluster) AS cluster, MIN(channel) AS channel,
        MIN(status) || ' on the channel to ' || MIN(dest_qmgr) AS detail
      FROM flow_routes
      WHERE eliminated_by IS NULL AND hop IN (SELECT hop FROM flow_routes WHERE eliminated_by = 3)
        AND hop NOT IN (SELECT hop FROM flow_routes
                        WHERE eliminated_by = 4 AND status IN ('RUNNING', 'INACTIVE'))
      GROUP BY qmgr, queue HAVING MIN(CASE WHEN waits THEN 1 ELSE 0 END) = 1
  - id: queue-rank-behind-stopped
    kind: lint
    severity: warn
    title: At least one channel to a queue's highest-ranked instances is available.
    why: >-
      MQ checks CLWLRANK before channel status, so messages wait on the transmission queue even
      though other instances are reachable.
    remedy: >-
      Start the channel or lower the queue's CLWLRANK. To prefer an instance but allow failover, use
      CLWLPRTY.
    runs_on: any
    sql: |
      SELECT qmgr, queue, MIN(cluster) AS cluster, MIN(channel) AS channel,
        MIN(status) || ' on the channel to ' || MIN(dest_qmgr) AS detail
      FROM flow_routes
      WHERE eliminated_by IS NULL AND hop IN (SELECT hop FROM flow_routes WHERE eliminated_by = 4)
      GROUP BY qmgr, queue HAVING MIN(CASE WHEN waits THEN 1 ELSE 0 END) = 1
  - id: overlapping-clchname
    kind: lint
    severity: warn
    title: Each channel matches the CLCHNAME of at most one transmission queue.
    why: When several patterns match, the channel may not use the transmission queue you intended.
    remedy: Narrow one of the patterns. Run clwl xmitq to see which one wins.
    runs_on: any
    sql: |
      WITH patterns AS (SELECT qmgr, queue, clchname FROM queues
                        WHERE usage = 'XMITQ' AND clchname <> ''),
      channels AS (
        SELECT DISTINCT m.qmgr, k.channel FROM (SELECT DISTINCT qmgr FROM patterns) p
        JOIN members m ON m.qmgr = p.qmgr
        JOIN cluster_channels k ON k.cluster = m.cluster AND k.qmgr <> m.qmgr),
      matches AS (
        SELECT DISTINCT p.qmgr, p.queue, k.channel FROM patterns p JOIN channels k
          ON k.qmgr = p.qmgr AND k.channel
          LIKE replace(replace(replace(p.clchname, '_', '!_'), '%', '!%'), '*', '%') ESCAPE '!')
      SELECT qmgr, channel, MIN(queue) || ' and ' || MAX(queue) AS detail
      FROM matches GROUP BY qmgr, channel HAVING COUNT(*) > 1
  - id: own-queue-for-several
    kind: lint
    severity: warn
    title: A channel with a dedicated transmission queue carries messages for only one queue.
    why: >-
      Queues in the same cluster on the same queue manager share a channel, so one queue's messages
      can delay another's.
    remedy: >-
      To isolate a queue, give it its own cluster and CLUSRCVR. Run clwl separation to see what is
      shared.
    runs_on: any
    sql: |
      WITH channels AS (SELECT DISTINCT channel FROM cluster_channels),
      patterns AS (SELECT qmgr, queue, clchname FROM queues
                   WHERE usage = 'XMITQ' AND clchname <> ''),
      matches AS (
        SELECT p.qmgr, p.queue, k.channel FROM patterns p JOIN channels k ON k.channel = p.clchname
        UNION
        SELECT p.qmgr, p.queue, k.channel FROM patterns p JOIN channels k
          ON k.channel LIKE replace(replace(replace(p.clchname, '_', '!_'), '%', '!%'), '*', '%')
            ESCAPE '!'
        WHERE p.clchname LIKE '%*%'),
      meant AS (
        SELECT q.qmgr, k.channel FROM queue_managers q CROSS JOIN channels k
        WHERE q.defclxq = 'CHANNEL'
        UNION
        SELECT m.qmgr, m.channel FROM matches m
        JOIN (SELECT qmgr FROM matches GROUP BY qmgr HAVING COUNT(DISTINCT queue) > 1) s
          ON s.qmgr = m.qmgr),
      carried AS (
        SELECT qmgr AS host, channel, cluster, MIN(queue) AS one, MAX(queue) AS other
        FROM instances WHERE queue NOT LIKE 'SYSTEM.%' GROUP BY qmgr, channel, cluster),
      mixed AS (
        SELECT t.qmgr, c.host, c.channel, MIN(c.one) AS one, MAX(c.other) AS other
        FROM meant t JOIN carried c ON c.channel = t.channel AND c.host <> t.qmgr
        JOIN members x ON x.qmgr = t.qmgr AND x.cluster = c.cluster
        GROUP BY t.qmgr, c.host, c.channel HAVING MIN(c.one) <> MAX(c.other))
      SELECT qmgr, 'channels with several queues: ' || COUNT(*) || ', e.g. ' || MIN(
        channel || ' to ' || host || ' with ' || one || ' and ' || other) AS detail
      FROM mixed GROUP BY qmgr
  - id: clchname-without-channel
    kind: lint
    severity: warn
    title: The CLCHNAME of a transmission queue matches a channel to another queue manager.
    why: Otherwise the transmission queue is never used.
    remedy: Correct the pattern, or delete the queue.
    runs_on: any
    sql: |
      WITH patterns AS (SELECT DISTINCT qmgr, queue, clchname FROM queues
                        WHERE usage = 'XMITQ' AND clchname <> ''),
      channels AS (
        SELECT DISTINCT m.qmgr, k.channel FROM (SELECT DISTINCT qmgr FROM patterns) p
        JOIN members m ON m.qmgr = p.qmgr
        JOIN cluster_channels k ON k.cluster = m.cluster AND k.qmgr <> m.qmgr)
      SELECT DISTINCT p.qmgr, p.queue, 'CLCHNAME(' || p.clchname || ') matches no channel'
        || ' to another queue manager' AS detail
      FROM patterns p LEFT JOIN channels k ON k.qmgr = p.qmgr AND k.channel
        LIKE replace(replace(replace(p.clchname, '_', '!_'), '%', '!%'), '*', '%') ESCAPE '!'
      WHERE k.channel IS NULL
  - id: clchname-of-normal-queue
    kind: lint
    severity: warn
    title: CLCHNAME is set on transmission queues only.
    why: It has no effect on a queue with USAGE(NORMAL).
    remedy: Run ALTER QLOCAL('<queue>') USAGE(XMITQ), or clear the attribute with CLCHNAME(' ').
    runs_on: any
    sql: |
      SELECT DISTINCT qmgr, queue, 'CLCHNAME(' || clchname || ') on USAGE(' || usage || ')' AS detail
      FROM queues WHERE usage <> 'XMITQ' AND clchname <> ''
  - id: sender-beside-cluster-senders
    kind: lint
    severity: warn
    title: No sender or server channel shares a transmission queue with cluster-sender channels.
    why: >-
      The channel would also take messages meant for other queue managers. Only cluster-sender
      channels can have a transmission queue open at the same time.
    remedy: >-
      Run DEFINE QLOCAL('<queue>') USAGE(XMITQ), then ALTER CHANNEL('<channel>') CHLTYPE(SDR)
      XMITQ('<queue>'), with SVR for a server channel. Point the channel's remote queues to the new
      queue too. Waiting messages are not moved. Run clwl xmitq to see which channels share the
      queue.
    runs_on: any
    sql: |
      WITH named AS (
        SELECT qmgr, channel, chltype, xmitq FROM message_channels WHERE xmitq <> ''),
      beside AS (
        SELECT n.qmgr, n.channel, s.channel AS other FROM named n
        JOIN channel_status s ON s.qmgr = n.qmgr AND s.xmitq = n.xmitq AND s.chltype = 'CLUSSDR'
        UNION
        SELECT n.qmgr, n.channel, k.channel FROM named n
        JOIN queues x ON x.qmgr = n.qmgr AND x.queue = n.xmitq
        JOIN members m ON m.qmgr = n.qmgr
        JOIN cluster_channels k ON k.cluster = m.cluster AND k.qmgr <> n.qmgr AND k.channel
          LIKE replace(replace(replace(x.clchname, '_', '!_'), '%', '!%'), '*', '%') ESCAPE '!'
        WHERE x.usage = 'XMITQ' AND x.clchname <> ''
        UNION
        SELECT n.qmgr, n.channel, k.channel FROM named n
        JOIN cluster_channels k ON k.channel = SUBSTR(n.xmitq, 25) AND k.qmgr <> n.qmgr
        JOIN members m ON m.qmgr = n.qmgr AND m.cluster = k.cluster
        WHERE n.xmitq LIKE 'SYSTEM.CLUSTER.TRANSMIT.%'
        UNION
        SELECT n.qmgr, n.channel, 'all without a dedicated queue' FROM named n
        JOIN members m ON m.qmgr = n.qmgr
        WHERE n.xmitq = 'SYSTEM.CLUSTER.TRANSMIT.QUEUE')
      SELECT n.qmgr, n.channel, MIN(n.chltype) || ' on ' || MIN(n.xmitq)
        || ', shared with cluster-sender channels: ' || MIN(b.other) AS detail
      FROM named n JOIN beside b ON b.qmgr = n.qmgr AND b.channel = n.channel
      GROUP BY n.qmgr, n.channel
  - id: senders-share-xmitq
    kind: lint
    severity: warn
    title: No two sender or server channels share a transmission queue.
    why: Only one channel can have the queue open. The other cannot start until it stops.
    remedy: >-
      Give each channel its own XMITQ, unless one is a standby that runs only while the other is
      stopped.
    runs_on: any
    sql: |
      SELECT qmgr, xmitq, COUNT(*) || ' channels, including ' || MIN(channel) || ' and ' || MAX(channel)
        AS detail
      FROM message_channels WHERE xmitq <> '' GROUP BY qmgr, xmitq HAVING COUNT(*) > 1
  - id: bind-on-open
    kind: lint
    severity: warn
    title: A queue with several instances does not bind on open by default.
    why: >-
      An application that keeps the queue open sends every message to one instance. Those messages
      are not rerouted if its channel fails.
    remedy: >-
      Run ALTER QLOCAL('<queue>') DEFBIND(NOTFIXED) or DEFBIND(GROUP), unless the messages must all
      reach the same instance. Use QALIAS or QREMOTE for an instance of that type.
    runs_on: any
    sql: |
      SELECT queue, cluster, COUNT(DISTINCT qmgr) || ' instances with DEFBIND(OPEN)' AS detail
      FROM instances WHERE defbind = 'OPEN' AND queue NOT LIKE 'SYSTEM.%'
      GROUP BY queue, cluster HAVING COUNT(DISTINCT qmgr) > 1
  - id: alias-bound-on-open
    kind: lint
    severity: warn
    title: A clustered alias whose target is on another queue manager has DEFBIND(NOTFIXED).
    why: >-
      A bound message is addressed to the alias's queue manager, which does not search the cluster
      again. The message goes to the dead-letter queue with 2082, or stops the channel.
    remedy: >-
      ALTER QALIAS('<alias>') DEFBIND(NOTFIXED), or define the target on the same queue manager.
    runs_on: any
    sql: |
      SELECT a.qmgr, a.queue, a.target, 'DEFBIND(' || MIN(a.defbind) || '), but ' || a.target
        || ' is on ' || MIN(t.qmgr) || ', not here' AS detail
      FROM queues a JOIN queues t ON t.queue = a.target AND t.qmgr <> a.qmgr
      JOIN members m ON m.qmgr = a.qmgr AND m.cluster = t.cluster
      LEFT JOIN queue_managers own ON own.qmgr = a.qmgr
      WHERE a.qtype = 'QALIAS' AND a.cluster <> '' AND a.defbind <> 'NOTFIXED'
        AND a.targtype <> 'TOPIC' AND COALESCE(own.queues_complete, TRUE)
        AND NOT EXISTS (SELECT 1 FROM queues o WHERE o.qmgr = a.qmgr AND o.queue = a.target
                        AND o.qtype <> 'QALIAS')
      GROUP BY a.qmgr, a.queue, a.target
  - id: ordered-split
    kind: lint
    severity: warn
    title: Messages put in logical order all take the same route.
    why: Without binding, each message is balanced separately, so messages can arrive out of order.
    remedy: >-
      Use message groups with bind on group, or use bind on open (DEFBIND). If order does not
      matter, do not request logical order.
    runs_on: any
    sql: |
      SELECT w.qmgr, w.object_name AS queue, MIN(w.messages) || ' messages in logical order, '
        || CASE WHEN w.in_group THEN 'in groups' ELSE 'without groups' END || ', not bound, to '
        || COUNT(DISTINCT i.qmgr) || ' instances' AS detail
      FROM ordered_words w JOIN instances i ON i.queue = w.object_name
      JOIN members m ON m.cluster = i.cluster AND m.qmgr = w.qmgr
      WHERE w.object_qmgr = '' AND w.messages > 1 AND (w.bind = 'NOT_FIXED' OR (w.bind = 'AS_Q_DEF' AND i.defbind = 'NOTFIXED')
          OR (NOT w.in_group AND (w.bind = 'ON_GROUP'
            OR (w.bind = 'AS_Q_DEF' AND i.defbind = 'GROUP'))))
        AND NOT EXISTS (SELECT 1 FROM queues q JOIN queue_managers g ON g.qmgr = q.qmgr
          WHERE q.qmgr = w.qmgr AND q.queue = w.object_name AND (q.cluster = ''
            OR q.clwluseq = 'LOCAL' OR (q.clwluseq = 'QMGR' AND g.clwluseq = 'LOCAL')))
      GROUP BY w.qmgr, w.object_name, w.bind, w.in_group HAVING COUNT(DISTINCT i.qmgr) > 1
  - id: single-way
    kind: lint
    severity: warn
    title: A cluster queue can be reached over more than one channel.
    why: With only one channel, messages wait whenever it or its queue manager is down.
    remedy: Define a second instance on another queue manager.
    runs_on: any
    sql: |
      SELECT queue, cluster, 'only ' || MIN(channel) || ' to ' || MIN(qmgr) AS detail
      FROM instances WHERE queue NOT LIKE 'SYSTEM.%'
      GROUP BY queue, cluster HAVING COUNT(DISTINCT channel) = 1
  - id: double-share
    kind: lint
    severity: warn
    title: All instances of a queue are reached over the same number of channels.
    why: >-
      Each channel is a separate route, so an instance with two channels gets twice as many
      messages.
    remedy: >-
      Remove the second CLUSRCVR, or make it a standby by setting NETPRTY(0) on it and NETPRTY(1) on
      the first.
    runs_on: any
    sql: |
      WITH routes AS (
        SELECT hop, queue, cluster, dest_qmgr, COUNT(DISTINCT channel) AS channels
        FROM flow_routes WHERE eliminated_by IS NULL AND NOT is_local
        GROUP BY hop, queue, cluster, dest_qmgr)
      SELECT dest_qmgr AS qmgr, queue, cluster,
        MAX(channels) || ' channels, others have ' || MIN(fewest) AS detail
      FROM (SELECT queue, cluster, dest_qmgr, channels,
              MIN(channels) OVER (PARTITION BY hop) AS fewest FROM routes) AS counted
      WHERE channels > fewest GROUP BY dest_qmgr, queue, cluster
  - id: double-share-by-clusters
    kind: lint
    severity: warn
    title: No queue manager reaches the same instance through two clusters.
    why: >-
      Each cluster's channel is a separate route, so the instance gets a double share from that
      queue manager.
    remedy: Use one CLUSRCVR with CLUSNL for both clusters, or share the queue in only one of them.
    runs_on: any
    sql: |
      WITH ways AS (
        SELECT DISTINCT a.queue, a.qmgr, a.cluster AS one, b.cluster AS other
        FROM instances a JOIN instances b ON b.queue = a.queue AND b.qmgr = a.qmgr
          AND b.cluster > a.cluster AND b.channel <> a.channel AND b.netprty = a.netprty
          AND b.channel_rank = a.channel_rank AND b.channel_prty = a.channel_prty),
      alone AS (
        SELECT DISTINCT w.queue, w.qmgr, w.one, w.other FROM ways w JOIN instances i
          ON i.queue = w.queue AND i.qmgr <> w.qmgr AND i.cluster IN (w.one, w.other)
        LEFT JOIN ways o ON o.queue = i.queue AND o.qmgr = i.qmgr
          AND o.one = w.one AND o.other = w.other
        WHERE o.queue IS NULL)
      SELECT w.qmgr, w.queue, w.one, w.other, 'seen twice by ' || MIN(x.qmgr) AS detail
      FROM alone w JOIN members x ON x.cluster = w.one
      JOIN members y ON y.cluster = w.other AND y.qmgr = x.qmgr
      WHERE x.qmgr <> w.qmgr
      GROUP BY w.qmgr, w.queue, w.one, w.other
  - id: system-cluster-queue-shared
    kind: lint
    severity: warn
    title: SYSTEM.CLUSTER queues are not shared in a cluster.
    why: >-
      If they are shared, other queue managers' commands and messages can be balanced across them.
    remedy: ALTER QLOCAL('<queue>') CLUSTER(' ') CLUSNL(' ').
    runs_on: any
    sql: |
      SELECT qmgr, queue, cluster, 'shared in ' || cluster AS detail FROM queues
      WHERE queue LIKE 'SYSTEM.CLUSTER.%' AND cluster <> ''
  - id: system-cluster-queue-aliased
    kind: lint
    severity: warn
    title: No application queue resolves to a SYSTEM.CLUSTER queue.
    why: >-
      These queues are for MQ's internal use. An application message on one can stop the repository
      manager.
    remedy: Delete the alias or remote queue. To reach another queue manager, name it in the put.
    runs_on: any
    sql: |
      SELECT DISTINCT qmgr, queue, 'resolves to ' || CASE WHEN qtype = 'QALIAS' THEN target
        ELSE rname END AS detail FROM queues
      WHERE queue NOT LIKE 'SYSTEM.%' AND ((qtype = 'QALIAS' AND target LIKE 'SYSTEM.CLUSTER.%')
        OR (qtype = 'QREMOTE' AND rname LIKE 'SYSTEM.CLUSTER.%'))
  - id: system-default-shared
    kind: lint
    severity: warn
    title: SYSTEM.DEFAULT queues are not shared in a cluster.
    why: New queues inherit their attributes, so every new queue would join the cluster.
    remedy: >-
      Clear CLUSTER on the default object, for example ALTER QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE)
      CLUSTER(' ') CLUSNL(' ').
    runs_on: any
    sql: |
      SELECT qmgr, queue, cluster, 'shared in ' || cluster AS detail FROM queues
      WHERE queue LIKE 'SYSTEM.DEFAULT.%' AND cluster <> ''
  - id: topic-definitions-differ
    kind: lint
    severity: warn
    title: A cluster topic has the same definition on all its hosts.
    why: MQ's behaviour is undefined when the definitions differ (AMQ9465, AMQ9466).
    remedy: Change the attributes so that they match. Two hosts are enough for a topic.
    runs_on: any
    sql: |
      SELECT topicstr, cluster, MIN(topic) || ' on ' || MIN(qmgr) || ' and ' || MAX(topic)
        || ' on ' || MAX(qmgr) AS detail
      FROM topics WHERE cluster <> '' GROUP BY topicstr, cluster
      HAVING COUNT(DISTINCT topic) > 1 OR COUNT(DISTINCT clroute) > 1
        OR COUNT(DISTINCT proxysub) > 1 OR COUNT(DISTINCT pub_enabled) > 1
        OR COUNT(DISTINCT COALESCE(sub_enabled, TRUE)) > 1
        OR COUNT(DISTINCT pub_scope) > 1 OR COUNT(DISTINCT sub_scope) > 1
      UNION ALL
      SELECT MIN(topicstr), cluster, topic || ' with TOPICSTR ' || MIN(topicstr) || ' and '
        || MAX(topicstr)
      FROM topics WHERE cluster <> '' GROUP BY topic, cluster HAVING COUNT(DISTINCT topicstr) > 1
  - id: many-topic-hosts
    kind: lint
    severity: warn
    title: A cluster topic is defined on at most two queue managers.
    why: Every change must be applied to all the definitions at the same time.
    remedy: >-
      Keep the topic on two highly available queue managers. On the others, run DELETE
      TOPIC('<topic>') (warning: subscribers on other queue managers can stop receiving
      publications).
    runs_on: any
    sql: |
      SELECT topic, cluster, COUNT(DISTINCT qmgr) || ' hosts' AS detail
      FROM topics WHERE cluster <> '' GROUP BY topic, cluster HAVING COUNT(DISTINCT qmgr) > 2
  - id: one-topic-host
    kind: lint
    severity: warn
    title: A cluster topic is defined on more than one queue manager.
    why: >-
      If the only host is lost, the topic expires after 30 days. With CLROUTE(TOPICHOST),
      publications stop immediately.
    remedy: Add an identical definition on a second queue manager.
    runs_on: any
    sql: |
      SELECT t.topic, t.cluster, 'only ' || MIN(t.qmgr) AS detail
      FROM topics t JOIN members m ON m.cluster = t.cluster AND m.qmgr = t.qmgr
      GROUP BY t.topic, t.cluster HAVING COUNT(DISTINCT t.qmgr) = 1
  - id: topic-host-is-repository
    kind: lint
    severity: warn
    title: A topic with CLROUTE(TOPICHOST) is not hosted on a full repository.
    why: >-
      All its publications pass through the host, so maintenance there interrupts both publishing
      and the repository.
    remedy: If possible, define the topic on two other highly available queue managers.
    runs_on: any
    sql: |
      SELECT DISTINCT t.qmgr, t.topic, t.cluster, 'a full repository of ' || t.cluster AS detail
      FROM topics t JOIN repositories r ON r.qmgr = t.qmgr AND r.cluster = t.cluster
      JOIN members m ON m.cluster = t.cluster
      LEFT JOIN repositories p ON p.qmgr = m.qmgr AND p.cluster = m.cluster
      WHERE t.clroute = 'TOPICHOST' AND p.qmgr IS NULL
  - id: few-recent-channels
    kind: lint
    severity: warn
    title: CLWLMRUC is high enough to use all channels in the cluster.
    why: >-
      MQ keeps choosing the most recently used channels, so channels beyond the limit get no
      messages.
    remedy: Run ALTER QMGR CLWLMRUC(999999999), unless you want to limit the number of connections.
    runs_on: any
    sql: |
      SELECT o.qmgr, o.cluster, 'CLWLMRUC ' || MIN(q.clwlmruc) || ' for '
        || MIN(k.channels - o.own) || ' channels' AS detail
      FROM (SELECT qmgr, cluster, COUNT(*) AS own FROM cluster_channels GROUP BY qmgr, cluster) o
      JOIN queue_managers q ON q.qmgr = o.qmgr
      JOIN (SELECT cluster, COUNT(*) AS channels FROM cluster_channels GROUP BY cluster) k
        ON k.cluster = o.cluster
      WHERE q.clwlmruc < k.channels - o.own
      GROUP BY o.qmgr, o.cluster
  - id: netprty-alone
    kind: lint
    severity: warn
    title: NETPRTY is set only on queue managers with more than one CLUSRCVR.
    why: >-
      NETPRTY chooses between channels to the same queue manager. With one channel it has no effect.
    remedy: ALTER CHANNEL('<channel>') CHLTYPE(CLUSRCVR) NETPRTY(0), or define a second channel.
    runs_on: any
    sql: |
      WITH together AS (
        SELECT x.cluster AS one, y.cluster AS other FROM members x JOIN members y ON y.qmgr = x.qmgr
        GROUP BY x.cluster, y.cluster HAVING MIN(x.cluster) = MIN(y.cluster) OR COUNT(*) > 1),
      beside AS (
        SELECT DISTINCT a.qmgr, a.channel FROM cluster_channels a JOIN cluster_channels b
          ON b.qmgr = a.qmgr AND b.channel <> a.channel
        JOIN together t ON t.one = a.cluster AND t.other = b.cluster)
      SELECT k.qmgr, k.cluster, k.channel, 'NETPRTY ' || k.netprty AS detail
      FROM cluster_channels k
      LEFT JOIN beside b ON b.qmgr = k.qmgr AND b.channel = k.channel
      WHERE k.netprty <> 0 AND b.channel IS NULL
