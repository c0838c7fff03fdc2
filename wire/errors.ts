// Protocol error codes (docs/protocol.md 1, docs/errors.md).
//
// The table defines each code, whether a retry is safe, and a hint that suggests a fix. `retriable` means that the
// request had no effect and may succeed later. An unknown outcome is OUTCOME_UNKNOWN, which is not retriable by itself.

interface ErrorSpec {
  readonly retriable: boolean
  /** What the user can do about it. */
  readonly hint: string
}

const noRetry = (hint: string): ErrorSpec => ({ retriable: false, hint })
const canRetry = (hint: string): ErrorSpec => ({ retriable: true, hint })

const table = {
  BAD_FRAME: noRetry(
    'send one msgpack map per binary message, within the limits of docs/protocol.md 1.1',
  ),
  HELLO_REQUIRED: noRetry('send { op: "hello", id, protocol: 1, client } first'),
  UNSUPPORTED_PROTOCOL: noRetry('use a protocol number listed in `supported`'),
  UNSUPPORTED_VERSION: noRetry('upgrade the brokers named in `nodes`, then try again'),
  UNKNOWN_OP: noRetry('see docs/protocol.md for the operations of this version'),
  INVALID_REQUEST: noRetry('correct the field named in the message'),
  NUMBER_OUT_OF_RANGE: noRetry('integers must be within ±(2^53 - 1)'),
  INVALID_TOPIC_NAME: noRetry(
    'use 1 to 249 of the characters a-z A-Z 0-9 . _ - and not "." or ".."',
  ),
  UNKNOWN_TOPIC: noRetry(
    'check the name with `logloom topic list`; `logloom topic create` or the first record creates a topic',
  ),
  TOPIC_RESTORING: canRetry(
    'wait for the restore, rerun it if it was interrupted, or drop it: see `logloom snapshot unfinished`',
  ),
  TOPIC_EXISTS: noRetry('pass ifNotExists (--if-not-exists), or choose another name'),
  UNKNOWN_PARTITION: noRetry('partitions are numbered from 0; see `logloom topic describe`'),
  INVALID_PARTITIONS: noRetry('use an integer partition count within the limit'),
  INVALID_CONFIG: noRetry(
    'remove the key or correct its value; keys that have no effect are rejected',
  ),
  STALE_PARTITIONS: canRetry(
    'the topic now has `partitions` partitions: repartition the records and resend them',
  ),
  OFFSET_OUT_OF_RANGE: noRetry('read from an offset between `start` and `end`'),
  OFFSET_TRIMMED: noRetry('those records were deleted; read from `start`'),
  IDEMPOTENCY_KEY_REUSED: noRetry(
    'an idempotency key identifies one request: use a new key for a different body or topic',
  ),
  OFFSET_CONFLICT: noRetry('read the partition again and retry with its new end offset'),
  NOT_A_TABLE: noRetry(
    'a topic cannot become a table: create one with `logloom table create`, and copy the records into it',
  ),
  UNKNOWN_ROW: noRetry('see `logloom table rows` for the existing rows'),
  CONFLICT: noRetry('read the row again, and retry if the write still applies'),
  LEASE_EXPIRED: noRetry('the lease has ended, and its rows and locks with it: acquire a new one'),
  NOT_VERIFIABLE: noRetry(
    'a topic cannot become verifiable: create one with `logloom topic create --verifiable`, and copy the records',
  ),
  UNKNOWN_TILE: noRetry(
    'fetch a checkpoint first, and request only the tiles of a tree of its size',
  ),
  PROOF_INVALID: noRetry(
    'keep the files as evidence; see docs/verifiable.md, "When an audit fails"',
  ),
  SQL_ERROR: noRetry('correct the statement; see docs/sql.md'),
  SQL_UNAVAILABLE: noRetry(
    'start the broker with --sql, or use `logloom sql`, which runs the query on your machine',
  ),
  POLICY_VIOLATION: noRetry(
    'write a tombstone for each key to delete, or set cleanup.policy=compact,delete if the topic is not a table',
  ),
  READ_ONLY: noRetry('send writes to a broker that was started without --read-only'),
  INVALID_RECORD: noRetry(
    'correct the record; in a table or a topic with cleanup.policy=compact, each record needs a key',
  ),
  BATCH_CORRUPT: noRetry('encode the batch again; its header, length or CRC is wrong'),
  MESSAGE_TOO_LARGE: noRetry('send smaller batches, or raise the limit named in the message'),
  UNSUPPORTED_CODEC: noRetry('use a codec listed in the hello response'),
  OUT_OF_ORDER_SEQUENCE: canRetry('resend all unacknowledged requests of this lane in order'),
  UNKNOWN_PRODUCER: noRetry('the producer id expired: start a new one with initProducer'),
  PRODUCER_FENCED: noRetry('a newer instance of this producer took over'),
  INVALID_TXN_STATE: noRetry(
    'abort the transaction and begin a new one; `logloom transaction list` shows open transactions',
  ),
  INVALID_GROUP: noRetry('use 1 to 32,767 bytes of UTF-8'),
  UNKNOWN_GROUP: noRetry('see `logloom group list` for the existing groups'),
  TOKEN_EXISTS: noRetry('choose another tokenId'),
  UNKNOWN_TOKEN: noRetry('see `logloom token list` for the existing API keys'),
  UNKNOWN_MEMBER: noRetry(
    'the member left or its session timed out (sessionTimeoutMs): rejoin with a new member id',
  ),
  MEMBER_FENCED: noRetry(
    'another process joined with this groupInstanceId and took over: give each process a unique id',
  ),
  STALE_GENERATION: noRetry(
    'the partition was reassigned to another member: discard uncommitted work',
  ),
  NOT_COORDINATOR: canRetry('look up the group coordinator again'),
  GROUP_NOT_EMPTY: noRetry('stop all members of the group first'),
  INCONSISTENT_GROUP_PROTOCOL: noRetry(
    'a group cannot mix protocols, or consumers and share consumers: use another group name, or stop its members',
  ),
  INVALID_RECORD_STATE: noRetry(
    'the record was redelivered or already settled: discard the work, and extend locks before they expire',
  ),
  UNKNOWN_SUBSCRIPTION: noRetry('subscribe first; subscriptions end with their connection'),
  LIMIT_EXCEEDED: noRetry('stay below the limit named in the message'),
  STORAGE_FULL: canRetry('free up disk space on the broker; nothing was written'),
  THROTTLED: canRetry('retry after `retryAfterMs`, or with backoff if it is absent'),
  QUOTA_EXCEEDED: noRetry(
    'reduce usage, or raise the quota with `logloom quota set` or the default quota… settings',
  ),
  SHUTTING_DOWN: canRetry('reconnect; the broker is shutting down'),
  OUTCOME_UNKNOWN: noRetry(
    'resend the request with the same producer identity to learn its outcome',
  ),
  TIMEOUT: noRetry('the deadline passed without a response; the outcome is unknown'),
  INVALID_SPEC: noRetry(
    'use NAME[,key=value] or striped:N:SPEC with a listed NAME; see docs/operations.md, "Switching the log"',
  ),
  RECONFIGURE_CONFLICT: canRetry(
    'a concurrent reconfiguration won; check describeLog before retrying',
  ),
  TRIM_BLOCKED: noRetry(
    'the range holds live records of the listed topics; pass force to drop them',
  ),
  STATE_DIVERGED: noRetry(
    'save all broker logs and report this bug; then move the state directory of the stopped broker aside ' +
      'and restart it to rebuild its state from another broker and the log',
  ),
  STATE_BEHIND: noRetry(
    'restart the broker: it copies the state from a node that has a newer checkpoint',
  ),
  LOG_UNAVAILABLE: canRetry(
    'too few nodes are reachable, or the storage backend is not responding; retry, and see `logloom health`',
  ),
  SNAPSHOT_EXPIRED: noRetry(
    'create the snapshot again; docs/operations.md, "Backup and restore", lists what can interrupt one',
  ),
  SNAPSHOT_CORRUPT: noRetry('use another copy of the file; nothing was written to the cluster'),
  RESTORE_INCOMPLETE: noRetry('run the same restore again: it resumes where it stopped'),
  LOG_LOST: noRetry('the data in this range is corrupt or missing; see `logloom log verify`'),
  INTERNAL: noRetry('this is a bug: please report it with the broker log'),
  CONNECTION_CLOSED: noRetry(
    'the connection closed before the response arrived; the outcome is unknown',
  ),
  PORT_IN_USE: noRetry('choose another --port, or stop the process that holds it'),
  DATA_DIR_LOCKED: noRetry(
    'another broker uses this data directory; stop it or choose another --data',
  ),
  DATA_DIR_UNWRITABLE: noRetry('make the directory writable or choose another --data'),
  DATA_DIR_NEWER: noRetry('this directory was written by a newer version; upgrade logloom'),
  INSECURE_PUBLIC_BIND: noRetry(
    'bind to 127.0.0.1, or use --authentication required and a certificate, or pass --insecure-public',
  ),
  DATA_DIR_FOREIGN: noRetry(
    'use the data directory that belongs to this node, or start it with an empty one',
  ),
  UNKNOWN_NODE: noRetry('see `logloom cluster describe` for the nodes of the cluster'),
  NODE_EXISTS: noRetry(
    'choose another node id; if a node has moved or lost its disk, remove it first, then add it',
  ),
  TOO_FEW_NODES: noRetry('start the other nodes of the cluster first'),
  PEER_SECRET: noRetry('give all nodes of a cluster the same secret'),
  PEER_CERTIFICATE: noRetry(
    'give the node a certificate with its node id as DNS name, signed by the CA in peerTlsCaFile',
  ),
  PEER_CLUSTER: noRetry('correct the cluster id, or the URL that points to another cluster'),
  PEER_PROTOCOL: noRetry('upgrade the older node; adjacent versions are compatible'),
  PEER_UNKNOWN: noRetry('add the node to the peer lists of all the others'),
  NODE_REMOVED: noRetry(
    'stop the node; to rejoin, run `logloom cluster add` on another node, then start with an empty --data and --join',
  ),
  NODE_FENCED: noRetry(
    'this is expected in a rollout; to run several brokers, give them a cluster secret and different --node names',
  ),
  WRONG_PORT: noRetry(
    'clients connect to --port (5640 by default), while nodes connect to the separate ports in --peers',
  ),
  PEER_MISDIRECTED: noRetry('correct the URL of this node in the peer list, or its --node'),
  PEER_DUPLICATE: canRetry(
    'a restarted node can join once its old process is gone; otherwise two nodes share an id: rename one',
  ),
  AUTHENTICATION_REQUIRED: noRetry(
    'send a token: connect(url, { token }), --token-file FILE or LOGLOOM_TOKEN',
  ),
  AUTHENTICATION_FAILED: noRetry(
    'the token is invalid, expired or revoked: get a new one; the broker log gives the reason',
  ),
  AUTHORIZATION_FAILED: noRetry('ask an administrator for permission: see `logloom acl`'),
  TOKEN_IN_URL: noRetry(
    'URLs end up in logs, so replace this token; ' +
      'send the new one in hello, in a subprotocol or in the Authorization header',
  ),
  FORBIDDEN_HOST: noRetry('add the host to allowedHosts'),
  FORBIDDEN_ORIGIN: noRetry('add the origin to allowedOrigins'),
} as const satisfies Record<string, ErrorSpec>

export type ErrorCode = keyof typeof table

/** The cause of an SDK warning: a likely bug in the application, a slow or failing connect, lost records, or SQL. */
export type WarningCode =
  | 'LOGLOOM_MISTAKE'
  | 'LOGLOOM_CONNECTION'
  | 'LOGLOOM_RECORDS_LOST'
  | 'LOGLOOM_SQL'

/** Every error code with its retriability and hint, in the order of `docs/errors.md`. */
export const errorTable: Readonly<Record<ErrorCode, ErrorSpec>> = table

/** The `error` field of an error response (protocol.md 1). Extra keys hold details such as `limit` and `actual`. */
export interface WireError {
  readonly code: string
  readonly message: string
  readonly retriable: boolean
  readonly hint: string
  readonly [detail: string]: unknown
}

/** The only error class that is sent over the wire. Match on `code`, never on the message. */
export class LogloomError extends Error {
  override readonly name = 'LogloomError'
  /** A code of {@link errorTable}, or an unknown one from a newer broker. */
  readonly code: string
  readonly retriable: boolean
  readonly hint: string
  /** Details of this code: `limit`, `actual`, `start`, `end`, `expected`, … */
  readonly details: Readonly<Record<string, unknown>>

  constructor(
    code: ErrorCode,
    message: string,
    details: Readonly<Record<string, unknown>> = {},
    options: { cause?: unknown; retriable?: boolean; hint?: string } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? table[code]?.retriable ?? false
    this.hint = options.hint ?? table[code]?.hint ?? ''
    this.details = details
  }

  toWire(): WireError {
    const { code, message, retriable, hint } = this
    return { ...this.details, code, message, retriable, hint }
  }

  /** For logging: `JSON.stringify` would otherwise omit the message. */
  toJSON(): Readonly<Record<string, unknown>> {
    const { name, code, message, retriable, hint, details } = this
    return { name, code, message, retriable, hint, details }
  }

  /** Rebuilds the error on the receiving side; unknown codes are kept as they are. */
  static fromWire(error: WireError): LogloomError {
    const { code, message, retriable, hint, ...details } = error
    return new LogloomError(code as ErrorCode, message, details, { retriable, hint })
  }
}
