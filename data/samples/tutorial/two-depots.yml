suite: parcels
rules:
  - id: two-depots
    kind: lint
    title: Each shop's messages can reach at least two depots.
    remedy: Put-enable the queue on the other depot, or define it there.
    runs_on: any  # The SQL works in both Spark and SQLite.
    quarantine: false  # Dumps that break this rule are still true, so route with them.
    sql: |
      SELECT qmgr, object_name,
             max(CASE WHEN disposition = 'delivered' THEN end_qmgr END) AS only_depot
      FROM flows
      WHERE qmgr LIKE 'SHOP%' AND object_name IN ('PARCEL.IN', 'LABEL.IN')
      GROUP BY qmgr, object_name
      HAVING count(DISTINCT CASE WHEN disposition = 'delivered' THEN end_qmgr END) < 2
