# What clwl knows about MQ's message IDs and reason codes.
#
# ids      message IDs without the severity letter
# role     start, end    a channel or the repository manager starts, or ends normally
#          abend         a channel ends abnormally; the cause precedes it on the same thread
#          failure       why a channel fails (the default)
#          symptom       a channel fails, but the cause is usually logged at the other end
#          dropped       a connection broke, which is routine for clients
#          problem       harm that a later channel start does not undo
#          risk          no harm yet
#          authority     a user or partner was denied access
#          routine       not related to delivery
# inserts  the meaning of CommentInsert1 to 3, where their positions are known
# quoted   the meaning of the quoted values in the text, in order; default: [channel]
# numbers  the meaning of ArithInsert1 and 2, or of the numbers in the text
# object   the object concerned, if the message names none
#
# In summary, fix and confirm, {channel} is a value, and {CHANNEL} is that value quoted for MQSC.
# A part in [brackets] is left out if one of its values is unknown.
messages:
  started: {ids: [AMQ9002, AMQ9299, CSQX500], role: start, inserts: [channel]}
  ended: {ids: [AMQ9001, CSQX501], role: end, inserts: [channel, _, host], quoted: [channel, host]}
  idle: {ids: [AMQ9545, CSQX545], role: end, inserts: [channel]}
  repository-started:
    {ids: [AMQ9410, CSQX410], role: end, quoted: [], object: SYSTEM.CLUSTER.COMMAND.QUEUE}
  routine:
    ids: [AMQ9411, AMQ9442, AMQ9457, AMQ9533, AMQ9542, AMQ9722, AMQ9788, AMQ9255, CSQX533, CSQX788]
    role: routine
  channel-failed:
    ids: [AMQ9999, CSQX599]
    role: abend
    inserts: [channel, _, host]
    quoted: [channel, host]
    summary: Channel {channel}[ to {host}] ended abnormally, and this log does not show why.
    fix: Add the entries that precede this one, and the error log of the other end.
  unreachable:
    ids: [AMQ9202, AMQ9201, AMQ9204, CSQX202, CSQX201, CSQX204]
    inserts: [host, _, channel]
    quoted: [host]
    numbers: [errno]
    summary: "Channel {channel} cannot connect[ to {host}][: {errno}]."
    fix: >-
      Check that a listener runs at that address and that no firewall blocks it. If the address is
      wrong, correct CONNAME (for a cluster channel, on the partner's CLUSRCVR).
    confirm: DISPLAY LSSTATUS(*) PORT on the partner
  unknown-host:
    ids: [AMQ9203, AMQ9205, CSQX203, CSQX205]
    quoted: [host]
    summary: Channel {channel} cannot resolve or use its address[ {host}].
    fix: Correct CONNAME or LOCLADDR, or add the host name to DNS. Write the port as host(1414).
    confirm: PING CHANNEL({CHANNEL})
  connection-closed:
    ids: [AMQ9209, CSQX209]
    role: dropped
    inserts: [host, _, channel]
    quoted: [host, channel]
    summary: The partner[ {host}] closed the connection[ of channel {channel}].
    fix: Read the partner's error log for the same time.
  connection-broken:
    ids: [AMQ9206, AMQ9208, AMQ9259, CSQX206, CSQX208, CSQX259]
    role: dropped
    inserts: [host]
    quoted: [host]
    numbers: [errno]
    summary: "The connection[ of channel {channel}][ with {host}] broke[: {errno}]."
    fix: &network >-
      Read the partner's error log for the same time. If a firewall drops idle connections, set
      HBINT below its timeout.
  invalid-data:
    ids: [AMQ9207, CSQX207]
    role: dropped
    inserts: [host]
    quoted: [host]
    summary: "{qmgr} received data[ from {host}] that is not valid MQ traffic."
    fix: Check whether that address is a port scanner, a health check or a program other than MQ.
  network-error:
    ids: [AMQ9213, AMQ9228, AMQ9492, CSQX213]
    role: dropped
    quoted: []
    numbers: [errno]
    summary: "A network call[ of channel {channel}] failed[: {errno}]."
    fix: *network
  timed-out:
    ids: [AMQ9271]
    role: dropped
    summary: Channel {channel} timed out while it waited for its partner.
    fix: *network
  listener-port-in-use:
    ids: [AMQ9218, CSQX218]
    role: risk
    quoted: []
    numbers: [port]
    summary: A listener cannot bind to its port[ {port}].
    fix: Stop the program that holds the port, or give the listener another one.
    confirm: DISPLAY LSSTATUS(*) PORT
  undefined-here:
    ids: [AMQ9519, CSQX519]
    summary: "{qmgr} was asked for channel {channel}, but has no channel of that name."
    fix: Define the receiving channel, or correct the name at the other end. Names are case-sensitive.
    confirm: DISPLAY CHANNEL({CHANNEL})
  no-receiver:
    ids: [AMQ9520, CSQX520]
    summary: The partner[ at {host}] has no receiver named {channel}.
    fix: Define a receiver with exactly that name there, or correct CONNAME if it is the wrong partner.
    confirm: DISPLAY CHANNEL({CHANNEL}) on the partner
  wrong-type:
    ids: [AMQ9547, CSQX547]
    summary: The two ends of channel {channel} have types that do not work together.
    fix: Pair SDR with RCVR, and CLUSSDR with CLUSRCVR. Check that CONNAME leads to the right partner.
    confirm: DISPLAY CHANNEL({CHANNEL}) CHLTYPE on the partner
  unsuitable-operation:
    ids: [AMQ9502, CSQX502]
    role: symptom
    summary: An operation was requested for channel {channel} that its type does not support.
    fix: Check the channel's name and type, and whether the command belongs at the other end.
    confirm: DISPLAY CHANNEL({CHANNEL}) CHLTYPE
  partner-down:
    ids: [AMQ9524, AMQ9525, CSQX524, CSQX525]
    summary: The queue manager at the other end of channel {channel} is not running, or is ending.
    fix: Start that queue manager.
    confirm: dspmq on the partner's host
  partner-channel-unavailable:
    ids: [AMQ9558, CSQX558]
    role: symptom
    summary: >-
      The partner rejects channel {channel}. Its end is stopped, still active, blocked by CHLAUTH or
      over a channel limit.
    fix: Read the partner's error log. If its end is stopped, run START CHANNEL({CHANNEL}) there.
    confirm: DISPLAY CHSTATUS({CHANNEL}) on the partner
  negotiation:
    ids: [AMQ9503, AMQ9504, AMQ9523, CSQX503, CSQX504, CSQX523]
    role: symptom
    summary: The partner ended channel {channel} while the two ends were negotiating.
    fix: Read the partner's error log, which has the reason.
  partner-exit:
    ids: [AMQ9496, CSQX496]
    role: symptom
    summary: A channel exit at the partner ended channel {channel}.
    fix: Read the partner's error log, and the exit's own log.
    confirm: DISPLAY CHANNEL({CHANNEL}) ALL on the partner
  already-active:
    ids: [AMQ9514, CSQX514]
    inserts: [channel]
    summary: An old instance of channel {channel} is still active, and blocks a new one.
    fix: >-
      If the old instance remains, run STOP CHANNEL({CHANNEL}) MODE(FORCE) STATUS(INACTIVE)
      (warning: a forced stop can leave a batch in doubt). Set
      AdoptNewMCA in qm.ini (ADOPTMCA on z/OS) to have MQ replace it automatically.
  channel-limit:
    ids: [AMQ9513, AMQ9573, CSQX513, CSQX573]
    quoted: []
    summary: "{qmgr} has reached its limit of channels[, so {channel} cannot start]."
    fix: >-
      Find the client that holds many connections and limit it with MAXINSTC, or raise MaxChannels
      and MaxActiveChannels in qm.ini (MAXCHL and ACTCHL on z/OS).
    confirm: DISPLAY CHSTATUS(*)
  sequence:
    ids: [AMQ9526, CSQX526]
    numbers: [sent, expected]
    summary: >-
      The ends of channel {channel} disagree on the sequence number[: {sent} was sent, but {expected}
      was expected].
    fix: >-
      Find out whether one end was recreated or restored, because messages may then be lost or
      repeated. Then run RESET CHANNEL({CHANNEL})[ SEQNUM({expected})] at the sending end.
    confirm: DISPLAY CHSTATUS({CHANNEL}) SAVED CURSEQNO at both ends
  sequence-wrap:
    ids: [AMQ9505, CSQX505]
    summary: The ends of channel {channel} have different SEQWRAP values.
    fix: Give both ends the same SEQWRAP.
  batch-rejected:
    ids: [AMQ9506, AMQ9527, CSQX506, CSQX527]
    role: symptom
    summary: >-
      The partner did not accept messages on channel {channel}. Usually it can neither deliver nor
      dead-letter one of them.
    fix: Read the partner's error log for the queue and the reason, and check its dead-letter queue.
    confirm: DISPLAY QMGR DEADQ on the partner
  switch-failed:
    ids: [CSQM556]
    quoted: [queue, channel]
    summary: >-
      Channel {channel} cannot switch its transmission queue, because {queue} cannot be
      opened[, with {reason}]. Messages can build up on the old queue.
    fix: "{remedy} Then restart the channel."
    confirm: DISPLAY QLOCAL({QUEUE}) INDXTYPE GET USAGE
  in-doubt:
    ids: [AMQ9507, CSQX507]
    summary: >-
      Channel {channel} is in doubt about its last batch. Until that is resolved, those messages are
      neither sent again nor reallocated to another channel.
    fix: >-
      Compare the sender's CURLUWID with the receiver's LSTLUWID. If they are equal, run RESOLVE
      CHANNEL({CHANNEL}) ACTION(COMMIT) on the sender. Otherwise use ACTION(BACKOUT).
      Warning: the wrong ACTION loses or duplicates the batch.
    confirm: DISPLAY CHSTATUS({CHANNEL}) SAVED ALL at both ends
  stopped:
    ids: [AMQ9528, AMQ9534, CSQX528, CSQX534]
    summary: Channel {channel} was stopped, which may be deliberate.
    fix: Run START CHANNEL({CHANNEL}) if it should carry messages.
  exit:
    ids: [AMQ9535, AMQ9536, CSQX535, CSQX536]
    quoted: [channel, name]
    summary: A channel exit[, {name},] ended channel {channel} or could not be loaded.
    fix: Check the exit's path and its own log.
  conversion:
    ids: [AMQ9541, CSQX541]
    quoted: []
    summary: Channel {channel} cannot convert between the character sets of its two ends.
    fix: Give the queue managers compatible CCSIDs, or install the conversion table.
    confirm: DISPLAY QMGR CCSID at both ends
  cipherspec:
    ids: [AMQ9631, AMQ9616, CSQX631, CSQX616]
    summary: "The ends of channel {channel} do not agree on a usable CipherSpec[: {ciphers}]."
    fix: &cipher Give both ends the same SSLCIPH.
    confirm: &show_cipher DISPLAY CHANNEL({CHANNEL}) SSLCIPH at both ends
  cipherspec-invalid:
    ids: [AMQ9635, CSQX635]
    summary: "The CipherSpec of channel {channel} is misspelled, deprecated or not allowed[: {ciphers}]."
    fix: Set SSLCIPH at both ends to a CipherSpec that this version of MQ enables.
    confirm: *show_cipher
  partner-without-cipherspec:
    ids: [AMQ9639, CSQX639]
    summary: Channel {channel} requires TLS on {qmgr}, but its other end[ at {host}] has no SSLCIPH.
    fix: Set SSLCIPH at the other end to the CipherSpec that this end uses.
    confirm: *show_cipher
  cipherspec-rejected:
    ids: [AMQ9641, CSQX641]
    role: symptom
    summary: The partner rejects the CipherSpec of channel {channel}.
    fix: *cipher
    confirm: *show_cipher
  certificate-rejected:
    ids: [AMQ9633, AMQ9654, AMQ9658, AMQ9716, CSQX633, CSQX658]
    summary: A TLS certificate[ on channel {channel}] could not be validated.
    fix: >-
      Check its expiry date and revocation status, and that each end has the other's whole signer
      chain. Then run REFRESH SECURITY TYPE(SSL).
  certificate-missing:
    ids: [AMQ9637, AMQ9642, AMQ9645, CSQX637, CSQX642, CSQX645]
    summary: One end of channel {channel} has no TLS certificate to present.
    fix: Add a personal certificate whose label matches CERTLABL, then run REFRESH SECURITY TYPE(SSL).
  peer-name:
    ids: [AMQ9636, AMQ9643, CSQX636, CSQX643]
    summary: A certificate's distinguished name does not match SSLPEER of channel {channel}.
    fix: Correct SSLPEER, or use the intended certificate.
    confirm: DISPLAY CHANNEL({CHANNEL}) SSLPEER at both ends
  key-repository:
    ids: [AMQ9660, AMQ9657]
    summary: "{qmgr} cannot open its TLS key repository or the password for it."
    fix: Check SSLKEYR, the stash file and their permissions, then run REFRESH SECURITY TYPE(SSL).
    confirm: DISPLAY QMGR SSLKEYR
  handshake:
    ids: [AMQ9665, AMQ9620, AMQ9638, CSQX665, CSQX620, CSQX634]
    role: symptom
    summary: The TLS handshake[ of channel {channel}] failed.
    fix: Read the partner's error log, which usually names the certificate or CipherSpec.
  chlauth:
    ids: [AMQ9776, AMQ9777, CSQX776, CSQX777]
    role: authority
    inserts: [channel, host]
    quoted: [channel, host]
    summary: >-
      A CHLAUTH rule on {qmgr} blocks channel {channel}[ from {host}][ for user {name}][ for queue
      manager {partner}].
    fix: >-
      If the partner is legitimate, add a CHLAUTH rule for only this channel and partner that maps it
      to an unprivileged user. By default, privileged users are blocked on client channels.
    confirm: DISPLAY CHLAUTH(*) ALL
  user-rejected:
    ids: [AMQ9557]
    role: authority
    inserts: [name, login]
    quoted: [name, login]
    summary: "{qmgr} rejected the user[ {name}] of a channel.[ The client supplied the user ID {login}.]"
    fix: >-
      Check that the user exists on the queue manager, that the password is right and that the user
      has CONNECT authority. With ADOPTCTX(NO), MQ checks the authority of the client's operating
      system user, not of the one that it supplies.
    confirm: &connauth DISPLAY QMGR CONNAUTH
  password-rejected:
    ids: [AMQ5534, AMQ5542]
    role: authority
    inserts: [name]
    quoted: [name]
    summary: "{qmgr} rejected the user ID[ {name}] or its password, so the connection fails with 2035."
    fix: >-
      Correct the application's user ID or password, and check that the account exists and is not
      locked. A Java client needs MQCSP authentication for a password of over 12 characters.
    confirm: *connauth
  password-missing:
    ids: [AMQ5540, AMQ5541]
    role: authority
    quoted: [name]
    summary: >-
      An application[ of user {name}] supplied no password. CONNAUTH on {qmgr} requires one, so the
      connection fails with 2035.
    fix: Make the application supply the ID and password of an unprivileged user.
    confirm: *connauth
  not-authorized:
    ids: [AMQ8077, AMQ8245]
    role: authority
    inserts: [name]
    quoted: [name]
    summary: User {name} lacked authority[ for {queue}].
    fix: If the access is intended, grant it with SET AUTHREC.
  queue-failed:
    ids: [AMQ9509, AMQ9510, AMQ9511, AMQ9599, CSQX036, CSQX037, CSQX038]
    quoted: [queue]
    numbers: [reason]
    summary: "{qmgr} cannot use queue {queue}[ for channel {channel}][: {reason}]."
    fix: "{remedy}"
    confirm: DISPLAY QUEUE({QUEUE}) ALL
  xmitq-usage:
    ids: [AMQ9531, CSQX531]
    quoted: [queue, channel]
    summary: Queue {queue}[, the XMITQ of channel {channel},] is not a transmission queue.
    fix: Run ALTER QLOCAL({QUEUE}) USAGE(XMITQ).
  xmitq-get-disabled:
    ids: [AMQ9549, CSQX549]
    quoted: [queue]
    summary: Transmission queue {queue} has GET(DISABLED), so its channel cannot read it.
    fix: Run ALTER QLOCAL({QUEUE}) GET(ENABLED), and start the channel.
  dead-lettered:
    ids: [AMQ9544, CSQX544, CSQX548]
    role: problem
    summary: "Channel {channel} put messages on a dead-letter queue[: {reason}]."
    fix: Browse the dead-letter queue at both ends with amqsbcg, and pass the output to clwl diagnose.
    confirm: DISPLAY QMGR DEADQ
  no-deadq:
    ids: [AMQ9565, CSQX565]
    quoted: []
    summary: "{qmgr} has no dead-letter queue, so an undeliverable message stops its channel[ {channel}]."
    fix: Define a local queue, and name it with ALTER QMGR DEADQ.
    confirm: DISPLAY QMGR DEADQ
  repository-manager:
    ids: [AMQ9409, AMQ9447, AMQ9448, CSQX447, CSQX448]
    role: symptom
    quoted: []
    object: SYSTEM.CLUSTER.COMMAND.QUEUE
    summary: The repository manager of {qmgr} failed, so cluster changes are not processed.
    fix: Correct the error that is logged just before this one, then restart the queue manager.
    confirm: DISPLAY QSTATUS({QUEUE}) IPPROCS
  one-repository:
    ids: [AMQ9418, CSQX418]
    role: routine
  no-repository:
    ids: [AMQ9419, AMQ9420, AMQ9427, AMQ9428, AMQ9430, CSQX419, CSQX420, CSQX427, CSQX428, CSQX430]
    role: risk
    quoted: [name]
    summary: "{qmgr} is not properly connected to a full repository[ ({name})]. Opens can fail with 2189."
    fix: Check that its CLUSSDR leads to a full repository, and that CLUSTER and REPOS match exactly.
    confirm: DISPLAY CLUSQMGR(*) QMTYPE STATUS
  not-renewed:
    ids: [AMQ9456, AMQ9469, CSQX456, CSQX469]
    role: risk
    quoted: [name]
    summary: >-
      {qmgr} has received no update for a cluster object[, {name}]. When its copy expires, opens fail
      with 2085 or 2087.
    fix: Repair the channels between its host, the full repositories and {qmgr}, in both directions.
    confirm: DISPLAY CLUSQMGR(*) QMTYPE STATUS
  duplicate-qmgr:
    ids: [AMQ9468, CSQX468]
    role: risk
    quoted: []
    summary: Two queue managers in the cluster have used the same name or CLUSRCVR[ {channel}].
    fix: >-
      Remove the old one on a full repository, with
      RESET CLUSTER(name) QMID('id') ACTION(FORCEREMOVE) QUEUES(YES)
      (warning: messages that wait for the removed queue manager can be stranded).
    confirm: DISPLAY CLUSQMGR(*) QMID

# The error numbers of Linux, AIX, Solaris, Windows, z/OS and IBM i.
errnos:
  connection refused: [111, 79, 146, 10061, 1128, 3425]
  timed out: [110, 78, 145, 10060, 1127, 3447]
  no route to the host: [101, 113, 81, 148, 10051, 10065, 1118, 1130]
  connection reset: [104, 73, 131, 10053, 10054, 1121, 3426]

# Errors that are nested in a client's exception, the most specific first. `sign` is a regular
# expression. They apply only to these reasons:
connection_reasons: [2009, 2059, 2195, 2393, 2397, 2537, 2538, 2539]
client_causes:
  expired:
    sign: CertificateExpired|certificate_expired|validity check failed
    meaning: A certificate has expired or is not valid yet.
    fix: Renew the certificate. If it is the queue manager's, then run REFRESH SECURITY TYPE(SSL).
  untrusted:
    sign: PKIX|unable to find valid certification path|No trusted certificate|trustAnchors
    meaning: The client does not trust the queue manager's certificate.
    fix: Add that certificate's signer chain to the client's truststore, and check that the JVM uses it.
  client-certificate:
    sign: bad_certificate|certificate_required|certificate_unknown|unknown_ca|AMQ9637
    meaning: The client's certificate is missing, or the queue manager rejects it.
    fix: Give the client a keystore with a personal certificate whose signer the queue manager trusts.
  cipher:
    sign: AMQ96(41|31|35|39)|No appropriate protocol|protocol_version|no cipher suites
    meaning: The client's CipherSuite does not match the channel's SSLCIPH, or only one of them is set.
    fix: Give the client the CipherSuite that corresponds to the channel's SSLCIPH.
  handshake:
    sign: AMQ9771|SSLHandshakeException
    meaning: The listener was reached, but the TLS handshake failed.
    fix: Add the queue manager's error log, which usually names the certificate or CipherSpec.
  unknown-host:
    sign: UnknownHostException|AMQ9205
    meaning: The host name cannot be resolved.
    fix: Correct the host name, or add it to DNS. Write the port as host(1414), not host:1414.
  refused:
    sign: Connection refused
    meaning: The connection was refused, so nothing listens on that port.
    fix: Start the queue manager and its listener, or correct the client's host and port.
  timed-out:
    sign: (?i)connect(ion)? timed out|NoRouteToHost
    meaning: The host did not answer.
    fix: Check the address, and that no firewall blocks the port.
  unknown-channel:
    sign: AMQ9520
    meaning: The queue manager has no channel of that name.
    fix: &svrconn Correct the client's channel name, which is case-sensitive, or define that SVRCONN channel.
  wrong-type:
    sign: AMQ9547
    meaning: The channel is not a SVRCONN channel.
    fix: Give the client the name of a SVRCONN channel.
  qmgr-down:
    sign: AMQ9524
    meaning: The listener was reached, but the queue manager is not running.
    fix: Start the queue manager, or connect to its active instance.

# Reason and feedback codes: the name, the meaning, the usual fix and a command that confirms it.
reasons:
  258: [MQFB_EXPIRATION, the message expired, Find out why it waited or raise its expiry.]
  265:
    - MQFB_APPL_CANNOT_BE_STARTED
    - the trigger monitor could not start the application
    - Correct APPLICID in the PROCESS of the triggered queue, and check that the program can run.
  266: [MQFB_TM_ERROR, the message is not a trigger message, Stop putting to the initiation queue.]
  267: [MQFB_APPL_TYPE_ERROR, the trigger monitor cannot start that type, Correct APPLTYPE in the PROCESS.]
  268: [MQFB_STOPPED_BY_MSG_EXIT, a message exit rejected the message, Check the channel's MSGEXIT.]
  271:
    - MQFB_XMIT_Q_MSG_ERROR
    - a message was put directly to a transmission queue
    - Make the application put to a remote queue definition instead.
  2001: [MQRC_ALIAS_BASE_Q_TYPE_ERROR, an alias leads to another alias or a model queue, Correct its TARGET.]
  2003: [MQRC_BACKED_OUT, the unit of work was backed out, Repeat it. Check the error log for a full recovery log.]
  2009:
    - MQRC_CONNECTION_BROKEN
    - the connection broke
    - >-
      Add the queue manager's error log for that time. If a firewall drops idle connections, set
      HBINT below its timeout. Make the application reconnect.
  2010:
    - MQRC_DATA_LENGTH_ERROR
    - the message length is not valid, or exceeds the client channel's limit
    - Raise MAXMSGL of the SVRCONN channel and of the client's channel definition.
  2016: [MQRC_GET_INHIBITED, the queue has GET(DISABLED), "Run ALTER QLOCAL({QUEUE}) GET(ENABLED)."]
  2018: [MQRC_HCONN_ERROR, the connection handle is not valid, Find the earlier error and connect again.]
  2019: [MQRC_HOBJ_ERROR, the object handle is not valid, Find the earlier error and open the object again.]
  2024: [MQRC_SYNCPOINT_LIMIT_REACHED, there are too many uncommitted messages, Commit more often or raise MAXUMSGS.]
  2025: [MQRC_MAX_CONNS_LIMIT_REACHED, there are too many connections, Find the application that does not disconnect.]
  2027: [MQRC_MISSING_REPLY_TO_Q, a request or report has no ReplyToQ, Set ReplyToQ in the message.]
  2030:
    - MQRC_MSG_TOO_BIG_FOR_Q
    - the message is longer than the queue allows
    - Raise MAXMSGL of the local or transmission queue to which {queue} resolves.
  2031: [MQRC_MSG_TOO_BIG_FOR_Q_MGR, the message is longer than the queue manager allows, Raise its MAXMSGL.]
  2033:
    - MQRC_NO_MSG_AVAILABLE
    - no matching message is on the queue, which is normal for an idle reader
    - If one is expected, check the message and correlation IDs, and that the sender has committed.
  2035:
    - MQRC_NOT_AUTHORIZED
    - the user lacks authority
    - >-
      Grant it with SET AUTHREC to the application's user or the channel's MCAUSER. By default, a
      put to a remote cluster queue is checked against SYSTEM.CLUSTER.TRANSMIT.QUEUE.
  2037: [MQRC_NOT_OPEN_FOR_INPUT, the queue was not opened for gets, Open it with an MQOO_INPUT option.]
  2039: [MQRC_NOT_OPEN_FOR_OUTPUT, the queue was not opened for puts, Open it with MQOO_OUTPUT.]
  2042:
    - MQRC_OBJECT_IN_USE
    - another program has the queue open exclusively
    - Find it with DISPLAY QSTATUS({QUEUE}) TYPE(HANDLE).
  2045:
    - MQRC_OPTION_NOT_VALID_FOR_TYPE
    - an open option does not suit the type of queue
    - Open a remote queue only for output. To get messages, connect to the queue manager that has them.
  2046: [MQRC_OPTIONS_ERROR, the call's options are invalid or contradict each other, Correct the options.]
  2048:
    - MQRC_PERSISTENT_NOT_ALLOWED
    - a persistent message was sent to a temporary queue
    - Send it as non-persistent, or use a permanent queue.
  2051: [MQRC_PUT_INHIBITED, the queue has PUT(DISABLED), "Set PUT(ENABLED) on {queue} and on any queue that it resolves to."]
  2052: [MQRC_Q_DELETED, the queue was deleted while it was open, Keep the queue until its messages have arrived.]
  2053:
    - MQRC_Q_FULL
    - the queue is full
    - >-
      Find the local or transmission queue to which {queue} resolves. Start or speed up its reader
      or channel, or raise its MAXDEPTH.
  2056: [MQRC_Q_SPACE_NOT_AVAILABLE, there is no disk space for the queue, Free space or raise MAXFSIZE.]
  2058:
    - MQRC_Q_MGR_NAME_ERROR
    - the queue manager name is wrong or unknown
    - >-
      Correct the name, which is case-sensitive. Check that the host and port belong to that queue
      manager, and that the client has MQSERVER, a CCDT entry or its own connection details.
    - dspmq on the queue manager's host
  2059:
    - MQRC_Q_MGR_NOT_AVAILABLE
    - the queue manager or channel is not available
    - >-
      Check that the queue manager, its listener and the SVRCONN channel are available, and the
      client's host and port. If they are, add the queue manager's error log.
    - dspmq on the queue manager's host
  2063:
    - MQRC_SECURITY_ERROR
    - a security check could not be completed
    - Add the queue manager's error log. Check the user ID, and any security exit or AMS policy and keystore.
  2068:
    - MQRC_SELECTOR_NOT_FOR_TYPE
    - the attribute cannot be inquired for this type of queue
    - >-
      For the depth of a cluster queue, connect to the queue manager that hosts the instance, and
      open it for input or browse as well.
  2080: [MQRC_TRUNCATED_MSG_FAILED, the message is longer than the buffer, Get it again with a larger buffer.]
  2082:
    - MQRC_UNKNOWN_ALIAS_BASE_Q
    - the alias's TARGET was not found
    - Correct TARGET of {queue}. If the target is elsewhere in a cluster, give the alias DEFBIND(NOTFIXED).
  2085:
    - MQRC_UNKNOWN_OBJECT_NAME
    - no queue of that name was found
    - >-
      Correct the name that the sender uses, or define {queue}. A message that names a queue manager
      finds only that queue manager's own queues.
  2087:
    - MQRC_UNKNOWN_REMOTE_Q_MGR
    - there is no route to the destination queue manager
    - Correct its name (RQMNAME or ReplyToQMgr), or define a transmission queue or an alias for it.
  2091: [MQRC_XMIT_Q_TYPE_ERROR, the transmission queue is not a local queue, Correct XMITQ.]
  2092: [MQRC_XMIT_Q_USAGE_ERROR, the transmission queue has USAGE(NORMAL), Give it USAGE(XMITQ).]
  2101: [MQRC_OBJECT_DAMAGED, the object is damaged, Recover it with rcrmqobj or define it again.]
  2102: [MQRC_RESOURCE_PROBLEM, the queue manager is short of resources, Check its disks and its log.]
  2110: [MQRC_FORMAT_ERROR, the message could not be converted, Set its Format or give the channel CONVERT(NO).]
  2119: [MQRC_NOT_CONVERTED, the message could not be converted, Give the channel CONVERT(NO).]
  2161: [MQRC_Q_MGR_QUIESCING, the queue manager is ending, &again Connect again when it has restarted or failed over.]
  2162: [MQRC_Q_MGR_STOPPING, the queue manager is stopping, *again]
  2184: [MQRC_REMOTE_Q_NAME_ERROR, the remote queue definition has no usable RNAME, Correct RNAME.]
  2189:
    - MQRC_CLUSTER_RESOLUTION_ERROR
    - no full repository answered the query for the name
    - Repair the channels to and from the full repositories, and check CONNAME of the local CLUSRCVR.
  2192: [MQRC_STORAGE_MEDIUM_FULL, the page set or structure is full, Drain its queues or expand it.]
  2195:
    - MQRC_UNEXPECTED_ERROR
    - an unexpected error occurred
    - Look for FDC files and error log entries of that time, on the client and on the queue manager.
  2196: [MQRC_UNKNOWN_XMIT_Q, the transmission queue does not exist, Correct XMITQ or define the queue.]
  2197: [MQRC_UNKNOWN_DEF_XMIT_Q, the default transmission queue does not exist, Correct DEFXMITQ.]
  2198: [MQRC_DEF_XMIT_Q_TYPE_ERROR, the default transmission queue is not local, Correct DEFXMITQ.]
  2199: [MQRC_DEF_XMIT_Q_USAGE_ERROR, DEFXMITQ is not a usable transmission queue, Correct DEFXMITQ.]
  2202: [MQRC_CONNECTION_QUIESCING, the connection is ending, Connect again when the channel or queue manager is back.]
  2203: [MQRC_CONNECTION_STOPPING, the connection is stopping, *again]
  2218: [MQRC_MSG_TOO_BIG_FOR_CHANNEL, the message is longer than the channel allows, Raise MAXMSGL at both ends.]
  2266: [MQRC_CLUSTER_EXIT_ERROR, the cluster workload exit failed, Check CLWLEXIT.]
  2268: [MQRC_CLUSTER_PUT_INHIBITED, every instance has PUT(DISABLED), "Set PUT(ENABLED) on an instance of {queue}."]
  2270: [MQRC_NO_DESTINATIONS_AVAILABLE, no instance of the cluster queue is left, "Share {queue} in the cluster again."]
  2277: [MQRC_CD_ERROR, the client's channel definition is not valid, Check its channel name and connection name.]
  2362:
    - MQRC_BACKOUT_THRESHOLD_REACHED
    - the reader rolled the message back too often
    - Find the error in the reading application, and give {queue} a BOQNAME.
  2381:
    - MQRC_KEY_REPOSITORY_ERROR
    - the client cannot open its TLS key repository
    - Check MQSSLKEYR or KeyRepository, the stash file or password, and their permissions.
  2393:
    - MQRC_SSL_INITIALIZATION_ERROR
    - TLS could not be set up
    - >-
      Check the client's key repository and that its CipherSpec matches the channel's SSLCIPH. The
      error logs of the client and the queue manager have the reason.
    - &tls DISPLAY CHANNEL({CHANNEL}) SSLCIPH SSLCAUTH SSLPEER
  2394:
    - MQRC_Q_INDEX_TYPE_ERROR
    - the queue does not have the index that this access needs
    - Correct INDXTYPE of {queue}. A cluster transmission queue needs INDXTYPE(CORRELID).
  2397:
    - MQRC_JSSE_ERROR
    - Java reported a TLS error
    - Check the client's truststore, keystore and CipherSuite. The nested exception has the reason.
    - *tls
  2398:
    - MQRC_SSL_PEER_NAME_MISMATCH
    - the queue manager's certificate does not match the client's peer name
    - Correct the client's SSLPEER pattern, or check that it reached the intended queue manager.
  2399:
    - MQRC_SSL_PEER_NAME_ERROR
    - the client's peer name has an invalid format
    - Write the client's SSLPEER as a distinguished name, such as CN=QM1,O=Example.
  2400:
    - MQRC_UNSUPPORTED_CIPHER_SUITE
    - the JVM does not support the client's CipherSuite
    - >-
      Use the name that this JVM has for the CipherSuite. With an older client on a JVM that is not
      IBM's, set com.ibm.mq.cfg.useIBMCipherMappings=false.
    - *tls
  2495:
    - MQRC_MODULE_NOT_FOUND
    - a native library or exit could not be loaded
    - >-
      For a remote queue manager, use client transport instead of bindings. Otherwise, put the
      mqjbnd library for the JVM's architecture on java.library.path.
  2537:
    - MQRC_CHANNEL_NOT_AVAILABLE
    - the channel is stopped, at a limit or was ended by an exit
    - Check the channel's status, MAXINST, MAXINSTC and MaxChannels. The queue manager's error log has the reason.
    - DISPLAY CHSTATUS({CHANNEL})
  2538:
    - MQRC_HOST_NOT_AVAILABLE
    - the client could not reach a listener
    - Check the client's host and port, that a listener runs there and that no firewall blocks it.
    - DISPLAY LSSTATUS(*) PORT
  2539:
    - MQRC_CHANNEL_CONFIG_ERROR
    - the client and the queue manager cannot agree on the channel's settings
    - >-
      Check that the channel is a SVRCONN, and that the queue manager can convert the client's CCSID.
      Its error log has the reason.
    - DISPLAY CHANNEL({CHANNEL}) CHLTYPE
  2540:
    - MQRC_UNKNOWN_CHANNEL_NAME
    - the queue manager does not know the client's channel
    - *svrconn
    - DISPLAY CHANNEL(*) CHLTYPE(SVRCONN)
  2548: [MQRC_RECONNECT_FAILED, the client could not reconnect, Check that a queue manager in its connection list runs.]
  2594:
    - MQRC_PASSWORD_PROTECTION_ERROR
    - the two ends cannot agree on how to protect the password
    - Use TLS with a cipher that encrypts. A Java client must use MQCSP authentication.
