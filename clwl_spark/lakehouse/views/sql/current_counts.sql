-- title: Internal: the published counts, with held messages on the paths that they really take
-- row: a group of messages that were put in the same ten minutes and take the same path
-- column path_id: As in path_counts
-- column put_time: As in path_counts
-- column put_date: As in path_counts
-- column run_id: As in path_counts
-- column bind: As in path_counts
-- column persistent: As in path_counts
-- column application: As in path_counts
-- column messages: As in path_counts
-- column bytes: As in path_counts
-- column first_put: As in path_counts
-- column last_put: As in path_counts
-- column length_class: As in path_counts
SELECT
  path_id, put_time, put_date, run_id, bind, persistent, application, messages, bytes, first_put,
  last_put, length_class
FROM final_counts
WHERE messages > 0
