-- title: Internal: the lengths of the messages in counted_outcomes. clwl's commands replace it with
--   the stored counts
-- row: a message whose length is known
-- column qmgr: As in messages
-- column put_seq: As in messages
-- column put_time: As in messages
-- column sized: Messages that the row stands for
-- column bytes: Sum of their lengths
SELECT qmgr, put_seq, put_time, CAST(1 AS BIGINT) AS sized, CAST(msg_length AS BIGINT) AS bytes
FROM messages
WHERE msg_length IS NOT NULL
