-- question: How many messages arrived each day, and how many did not?
-- answers: One row per day. Each subscriber's copy of a publication counts as a message.
--   arrival_rate leaves out publications without a subscriber. rejected counts invalid puts, which
--   are not among the messages. `clwl ask causes` shows why messages did not arrive. arrived includes
--   arrived_late, and not_arrived is waiting plus failed. These are predictions.
SELECT
  day,
  {messages disposition <> 'rejected'} AS messages,
  {messages has_arrived} AS arrived,
  {messages is_harm} AS not_arrived,
  {messages disposition = 'unknown'} AS unknown,
  {messages disposition = 'no_subscriber'} AS no_subscriber,
  {messages disposition = 'rejected'} AS rejected,
  sum(CASE WHEN has_arrived THEN messages ELSE 0e0 END)
    / sum(CASE WHEN disposition NOT IN ('rejected', 'no_subscriber') THEN messages END)
    AS arrival_rate,
  bool_or(is_expected) AS is_expected,
  {messages progress = 'arrived_late'} AS arrived_late,
  {messages progress = 'waiting'} AS waiting,
  {messages progress = 'failed'} AS failed
FROM dispositions_per_hour
WHERE TRUE /* object: object_name */
GROUP BY day
ORDER BY day NULLS LAST
