// Every error code with its default hint (docs/reference/errors.md). `#hints` in package.json selects this file outside
// browsers.

import { hints as clientHints } from './client-hints.ts'

/** What the user can do about an error, by its code. */
export const hints = {
  ...clientHints,
  SQL_ERROR: 'correct the statement; see docs/develop/sql.md',
  SQL_UNAVAILABLE:
    'start the broker with --sql, or use `logloom sql`, which runs the query on your machine',
  INVALID_RECORD:
    'correct the record; in a table or a topic with cleanup.policy=compact, each record needs a key',
  NODE_EXISTS:
    'choose another node id; if a node has moved or lost its disk, remove it first, then add it',
  HELLO_REQUIRED: 'send { op: "hello", id, protocol: 1, client } first',
  UNSUPPORTED_PROTOCOL: 'use a protocol number listed in `supported`',
  TOPIC_RESTORING:
    'wait for the restore or import, rerun it if it was interrupted, or drop it: see `logloom snapshot unfinished`',
  STREAM_FAILED: 'its writer has given up, so the values that were read are incomplete',
  TOPIC_EXISTS: 'pass ifNotExists (--if-not-exists), or choose another name',
  INVALID_PARTITIONS: 'use an integer partition count within the limit',
  INVALID_CONFIG: 'remove the key or correct its value; keys that have no effect are rejected',
  STALE_PARTITIONS:
    'the topic now has `partitions` partitions: repartition the records and resend them',
  IDEMPOTENCY_KEY_REUSED:
    'an idempotency key identifies one request: use a new key for a different body or topic',
  OFFSET_CONFLICT: 'read the partition again and retry with its new end offset',
  NOT_A_TABLE:
    'a topic cannot become a table: create one with `logloom table create`, and copy the records into it',
  UNKNOWN_ROW: 'see `logloom table rows` for the existing rows',
  UNKNOWN_SCHEMA: 'see `logloom schema list` for the subjects and their versions',
  INVALID_SCHEMA: 'correct the schema; see docs/reference/compatibility.md',
  INCOMPATIBLE_SCHEMA:
    "change the schema, or the subject's compatibility level with `logloom schema compatibility`",
  NOT_VERIFIABLE:
    'a topic cannot become verifiable: create one with `logloom topic create --verifiable`, and copy the records',
  UNKNOWN_TILE: 'fetch a checkpoint first, and request only the tiles of a tree of its size',
  PROOF_INVALID:
    'keep the files as evidence; see docs/develop/verifiable.md, "When an audit fails"',
  READ_ONLY: 'send writes to a broker that was started without --read-only',
  OUT_OF_ORDER_SEQUENCE: 'resend all unacknowledged requests of this lane in order',
  UNKNOWN_PRODUCER:
    'the producer id expired, and the write may have taken effect: check before you send it with a new id',
  PRODUCER_FENCED: 'a newer instance of this producer took over',
  INVALID_TXN_STATE:
    'abort the transaction and begin a new one; `logloom transaction list` shows open transactions',
  INVALID_GROUP: 'use 1 to 32,767 bytes of UTF-8',
  UNKNOWN_GROUP: 'see `logloom group list` for the existing groups',
  TOKEN_EXISTS: 'choose another tokenId',
  UNKNOWN_MEMBER:
    'the member left or its session timed out (sessionTimeoutMs): rejoin with a new member id',
  MEMBER_FENCED:
    'another process joined with this groupInstanceId and took over: give each process a unique id',
  NOT_COORDINATOR: 'look up the group coordinator again',
  UNKNOWN_SUBSCRIPTION: 'subscribe first; subscriptions end with their connection',
  STORAGE_FULL: 'free up disk space on the broker; nothing was written',
  THROTTLED: 'retry after `retryAfterMs`, or with backoff if it is absent',
  QUOTA_EXCEEDED:
    'reduce usage, or raise the quota with `logloom quota set` or the default quota… settings',
  SHUTTING_DOWN: 'reconnect; the broker is shutting down',
  INVALID_SPEC:
    'use NAME[,key=value] or striped:N:SPEC with a listed NAME; see docs/operate/switch.md, "Choose a loglet"',
  RECONFIGURE_CONFLICT:
    'a concurrent reconfiguration won; check `logloom log describe` before retrying',
  TRIM_BLOCKED:
    'the range holds live records of the listed topics; pass force (--force) to drop them',
  HISTORY_CHANGED:
    'check which writes have survived before you repeat any, or the address if this is unexpected; reads resume',
  STATE_DIVERGED:
    'save all broker logs and report this bug; then move the state directory of the stopped broker aside ' +
    'and restart it to rebuild its state from another broker and the log',
  STATE_BEHIND: 'restart the broker: it copies the state from a node that has a newer checkpoint',
  SNAPSHOT_EXPIRED:
    'create the snapshot again; docs/operate/backup.md, "Creating a snapshot", lists what can interrupt one',
  HISTORY_UNAVAILABLE:
    '`logloom history` shows the oldest restorable time; `logloom history set 24h` keeps a window from now on',
  SNAPSHOT_CORRUPT: 'use another copy of the file; nothing was written to the cluster',
  RESTORE_INCOMPLETE:
    'run the same restore again: it resumes where it stopped; discard an import with --drop',
  PORT_IN_USE: 'choose another --port, or stop the process that holds it',
  DATA_DIR_LOCKED: 'another broker uses this data directory; stop it or choose another --data',
  DATA_DIR_UNWRITABLE: "make the directory writable for the broker's user, or choose another one",
  DATA_DIR_NEWER: 'this directory was written by a newer version; upgrade logloom',
  INSECURE_PUBLIC_BIND:
    'bind to 127.0.0.1, or use --authentication required and a certificate, or pass --insecure-public',
  DATA_DIR_FOREIGN:
    'use the data directory that belongs to this node, or start it with an empty one',
  UNKNOWN_NODE: 'see `logloom cluster describe` for the nodes of the cluster',
  TOO_FEW_NODES: 'start the other nodes of the cluster first',
  PEER_SECRET: 'give all nodes of a cluster the same secret',
  PEER_CERTIFICATE:
    'give the node a certificate with its node id as DNS name, signed by the CA in peerTlsCaFile',
  PEER_CLUSTER: 'correct the cluster id, or the URL that points to another cluster',
  PEER_PROTOCOL: 'upgrade the older node',
  PEER_UNKNOWN: 'add the node to the peer lists of all the others',
  NODE_REMOVED:
    'stop the node; to rejoin, run `logloom cluster add` on another node, then start with an empty --data and --join',
  LOG_DIVERGED:
    'move the data and log directories of this node aside, since they may hold records that the cluster lacks, ' +
    'and start it with empty ones, --join, and the current members in --peers',
  NODE_FENCED:
    'this is expected in a rollout; to run several brokers, give them a cluster secret and different --node names',
  WRONG_PORT:
    'clients connect to --port (5640 by default), while nodes connect to the separate ports in --peers',
  PEER_MISDIRECTED: 'correct the URL of this node in the peer list, or its --node',
  PEER_DUPLICATE:
    'a restarted node can join once its old process is gone; otherwise two nodes share an id: rename one',
  AUTHENTICATION_FAILED:
    'the token is invalid, expired or revoked: get a new one; the broker log gives the reason',
  TOKEN_IN_URL:
    'URLs end up in logs, so replace this token; ' +
    'send the new one in hello, in a subprotocol or in the Authorization header',
} as const
