// The default hints of the error codes that a client raises itself. They are all that `#hints` provides in browsers,
// because the broker's errors carry their own hints.

/** What the user can do about an error, by its code. */
export const hints = {
  BAD_FRAME:
    'send one msgpack map per binary message, within the limits of docs/internals/protocol.md 1.1',
  UNKNOWN_OP: 'see docs/internals/protocol.md for the operations of this version',
  INVALID_REQUEST: 'correct the field named in the message',
  NUMBER_OUT_OF_RANGE: 'integers must be within ±(2^53 - 1)',
  INVALID_TOPIC_NAME: 'use 1 to 249 of the characters a-z A-Z 0-9 . _ - and not "." or ".."',
  UNKNOWN_TOPIC:
    'check the name with `logloom topic list`; `logloom topic create` or the first record creates a topic',
  UNKNOWN_PARTITION: 'partitions are numbered from 0; see `logloom topic describe`',
  OFFSET_TRIMMED: 'those records were deleted; read from `start`',
  BATCH_CORRUPT: 'encode the batch again; its header, length or CRC is wrong',
  MESSAGE_TOO_LARGE: 'send smaller batches, or raise the limit named in the message',
  UNSUPPORTED_CODEC: 'use a codec listed in the hello response',
  LIMIT_EXCEEDED: 'stay below the limit named in the message',
  OUTCOME_UNKNOWN:
    'it may have taken effect: check before you send it again, unless it has an idempotency key',
  RECORDS_REJECTED:
    'only these records failed, so do not send all again; `onRejected` or `ticket.acked` tells you which',
  TIMEOUT: 'the deadline passed without a response; the outcome is unknown',
  LOG_UNAVAILABLE:
    'too few nodes are reachable, or the storage backend is not responding; retry, and see `logloom health`',
  LOG_LOST: 'the data in this range is corrupt or missing; see `logloom log verify`',
  INTERNAL: 'this is a bug: please report it with the broker log',
  CONNECTION_CLOSED: 'the connection closed before the response arrived; the outcome is unknown',
  AUTHENTICATION_REQUIRED:
    'send a token: connect(url, { token }), --token-file FILE or LOGLOOM_TOKEN',
  FORBIDDEN_HOST: 'add the host to allowedHosts',
  FORBIDDEN_ORIGIN: 'add the origin to allowedOrigins',
  STREAM_CLOSED: 'a closed stream accepts no more values: stop writing, or create another stream',
  UNSUPPORTED_VERSION: 'upgrade the brokers named in `nodes`, then try again',
  CONFLICT: 'read the row again, and retry if the write still applies',
  LEASE_EXPIRED: 'the lease has ended, and its rows and locks with it: acquire a new one',
  UNKNOWN_JOB: 'add the job with this id first; a finished job is kept for `keepMs`',
  JOB_FAILED: 'see `state`; a failed job can be retried with jobs.retry({ id })',
  STALE_GENERATION: 'the partition was reassigned to another member: discard uncommitted work',
  INCONSISTENT_GROUP_PROTOCOL:
    'a group cannot mix protocols, or consumers and share consumers: use another group name, or stop its members',
  INVALID_RECORD_STATE:
    'the record was redelivered or already settled: discard the work, and extend locks before they expire',
  UNKNOWN_TOKEN: 'see `logloom token list` for the existing API keys',
  AUTHORIZATION_FAILED: 'ask an administrator for permission: see `logloom acl`',
  TOPIC_PROTECTED:
    'check the name; removing the protection needs the alterConfigs permission on the topic',
  POLICY_VIOLATION:
    'in a table, delete rows by key; in a compacted topic, write tombstones or set cleanup.policy=compact,delete',
  OFFSET_OUT_OF_RANGE: 'read from an offset between `start` and `end`',
  GROUP_NOT_EMPTY: 'stop all members of the group first',
} as const
