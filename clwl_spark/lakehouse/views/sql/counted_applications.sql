-- title: Internal: the messages of each known application, by the path that they really take
-- row: a path and an application
-- column path_id: As in current_counts
-- column application: As in path_counts
-- column messages: As in path_counts
SELECT path_id, application, {count} AS messages
FROM current_counts
WHERE application IS NOT NULL
GROUP BY path_id, application
