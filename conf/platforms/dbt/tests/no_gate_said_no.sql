-- Fails if a gate of severity error did not pass in the latest validation of a snapshot, of the
-- outcomes, or of MQ's records.
SELECT gate, verdict, failing, title, remedy
FROM {{ source('lake', 'gate_results') }}
WHERE severity = 'error'
  AND verdict <> 'PASSED'
  AND validation_id IN (
    SELECT max_by(validation_id, judged_at) FROM {{ source('lake', 'gate_results') }} GROUP BY scope
  )
