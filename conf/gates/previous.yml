# Compares a snapshot with the valid one before it.
suite: previous
rules:
  - id: previous.definitions
    severity: warn
    runs_on: any
    title: Every queue manager of the previous snapshot is still defined.
    why: If only its dump is missing, its messages seem to fail or to go to other hosts.
    remedy: Unless it is retired, add its dump and ingest the files again.
    sql: >
      SELECT qmgr, 'its definitions are gone' AS detail
      FROM snapshot_losses WHERE kind = 'definitions'
  - id: previous.receivers
    severity: warn
    runs_on: any
    title: No queue manager has lost all of its CLUSRCVR channels.
    why: dmpmqcfg writes the channels after the queues, so a dump that is cut short lacks them.
    remedy: Unless it has left its clusters, dump it again.
    sql: >
      SELECT qmgr, 'it had a CLUSRCVR in the previous snapshot, and has none now' AS detail
      FROM snapshot_losses WHERE kind = 'receivers'
  - id: previous.status
    severity: warn
    runs_on: any
    title: Channel status is captured wherever the previous snapshot had it.
    why: Without its status, a channel that is down counts as available.
    remedy: Add the output of DISPLAY CHSTATUS(*) ALL from that queue manager.
    sql: >
      SELECT qmgr, 'its DISPLAY CHSTATUS is missing or failed' AS detail
      FROM snapshot_losses WHERE kind = 'status'
  - id: previous.rows
    severity: warn
    runs_on: any
    title: No table of definitions has lost most of its rows.
    why: If its export was cut short, the puts to the missing objects seem to fail or to go elsewhere.
    remedy: Unless the objects were deleted, export the table again for the same time.
    sql: >
      SELECT object, detail FROM snapshot_losses WHERE kind = 'rows'
