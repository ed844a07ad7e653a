-- title: Names of the reason codes that a put can return
-- row: a reason code
-- column reason: MQ reason code (MQRC); 0 = success
-- column reason_name: Name of the reason code
SELECT reason, reason_name
FROM (
  VALUES
    (0, 'MQRC_NONE'),
    (2001, 'MQRC_ALIAS_BASE_Q_TYPE_ERROR'),
    (2030, 'MQRC_MSG_TOO_BIG_FOR_Q'),
    (2031, 'MQRC_MSG_TOO_BIG_FOR_Q_MGR'),
    (2048, 'MQRC_PERSISTENT_NOT_ALLOWED'),
    (2051, 'MQRC_PUT_INHIBITED'),
    (2053, 'MQRC_Q_FULL'),
    (2082, 'MQRC_UNKNOWN_ALIAS_BASE_Q'),
    (2085, 'MQRC_UNKNOWN_OBJECT_NAME'),
    (2087, 'MQRC_UNKNOWN_REMOTE_Q_MGR'),
    (2091, 'MQRC_XMIT_Q_TYPE_ERROR'),
    (2092, 'MQRC_XMIT_Q_USAGE_ERROR'),
    (2184, 'MQRC_REMOTE_Q_NAME_ERROR'),
    (2189, 'MQRC_CLUSTER_RESOLUTION_ERROR'),
    (2196, 'MQRC_UNKNOWN_XMIT_Q'),
    (2197, 'MQRC_UNKNOWN_DEF_XMIT_Q'),
    (2198, 'MQRC_DEF_XMIT_Q_TYPE_ERROR'),
    (2199, 'MQRC_DEF_XMIT_Q_USAGE_ERROR'),
    (2218, 'MQRC_MSG_TOO_BIG_FOR_CHANNEL'),
    (2268, 'MQRC_CLUSTER_PUT_INHIBITED'),
    (2270, 'MQRC_NO_DESTINATIONS_AVAILABLE')
) AS names (reason, reason_name)
