-- title: Internal: held_counts, which clwl's commands cut exactly to their period
-- row: a group of held messages that share their predicted path and their real one
-- column held_path_id: As in held_counts
-- column path_id: As in held_counts
-- column put_time: As in held_counts
-- column put_date: As in held_counts
-- column run_id: As in held_counts
-- column bind: As in held_counts
-- column persistent: As in held_counts
-- column application: As in held_counts
-- column length_class: As in held_counts
-- column messages: As in held_counts
-- column sized: As in held_counts
-- column bytes: As in held_counts
-- column first_put: As in held_counts
-- column last_put: As in held_counts
SELECT
  held_path_id, path_id, put_time, put_date, run_id, bind, persistent, application, length_class, messages,
  sized, bytes, first_put, last_put
FROM held_counts
