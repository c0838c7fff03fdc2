// The settings of the core, with type, default, range and description, by category. docs/reference/configuration.md and
// `logloom start --help-all` are generated from this table and those of the applications. Descriptions are phrases
// without a final period; backticks mark code.

import { wireLimits } from '../../../wire/limits.ts'
import { retentionMsDefault } from './retention-defaults.ts'

type SettingType = 'string' | 'number' | 'boolean' | 'list'

export interface Setting {
  readonly type: SettingType
  readonly default: string | number | boolean | readonly string[]
  /** Range of a number. By default the minimum is 1 and there is no maximum. */
  readonly min?: number
  readonly max?: number
  /** Absent for a plain count. */
  readonly unit?: Unit
  /** Values, or items of a list, that may be written in any letter case and with surrounding spaces. */
  readonly choices?: readonly string[]
  readonly doc: string
  /** What happens at the limit. */
  readonly limit?: string
  /** For a list of principals, which needs authentication: what they may do. */
  readonly allows?: string
}

type Unit = 'ms' | 'bytes' | 'bytes/s' | '%'

const mib = 1 << 20

/** Asymmetric algorithms only; never `none` or an HMAC. */
export const signatureAlgorithms =
  'RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA Ed25519'.split(' ')

const listening = {
  host: text('127.0.0.1', 'address to listen on'),
  port: count(5640, 'port for WebSocket, HTTP, Kafka and metrics; 0 picks a free one', {
    min: 0,
    max: 65_535,
  }),
  kafkaPort: count(0, 'extra Kafka-only port, such as 9092; 0: none', { min: 0, max: 65_535 }),
  advertisedUrl: text(
    '',
    '`ws://` or `wss://` address advertised to clients and nodes, if it is not the bound one',
  ),
  kafkaAdvertisedAddress: text(
    '',
    '`HOST:PORT` advertised to the clients of `kafkaPort`, if they cannot reach `advertisedUrl`',
  ),
  allowedHosts: list(
    'allowed host names besides loopback and the bound address; `*` needs authentication',
  ),
  allowedOrigins: list(
    "allowed browser origins besides loopback and the broker's own; `*` needs authentication",
  ),
  insecurePublic: flag(false, 'allow a public address without authentication or without TLS'),
} as const satisfies Record<string, Setting>

const security = {
  authentication: text('none', '`required` (every client needs a token) or `none`', [
    'none',
    'required',
  ]),
  adminTokenFile: text(
    '',
    'admin token file, created on first start; by default `admin.token` in the data directory',
  ),
  superUsers: list('principals that bypass ACLs, such as `User:alice`'),
  strictAcls: flag(false, 'give ACLs exactly the meaning that they have in Kafka'),
  mintedTokenLifetimeMaxMs: ms(
    86_400_000,
    'maximum lifetime of minted tokens; 0 disables them, even existing ones',
    { min: 0, max: 86_400_000, limit: '`LIMIT_EXCEEDED`' },
  ),
  tokenKeyFile: text(
    '',
    '`token.key` of the standalone broker that had this log before; keeps the tokens that it minted valid',
  ),
  tlsCertFile: text('', 'certificate chain (PEM); enables TLS for clients'),
  tlsKeyFile: text('', 'private key (PEM) for `tlsCertFile`'),
  tlsTerminatedUpstream: flag(
    false,
    'a proxy terminates TLS, so accept plaintext tokens on a public address',
  ),
  tlsReloadIntervalMs: ms(10_000, 'how often to check certificate files for changes'),
  jwtJwksUrl: text('', 'HTTPS URL of the key set (JWKS) that verifies JWTs'),
  jwtJwksFile: text('', 'JWKS file, instead of `jwtJwksUrl`'),
  jwtIssuer: text('', 'required `iss` claim'),
  jwtAudience: list('accepted `aud` claims'),
  jwtPrincipalClaim: text('sub', 'claim that names the principal'),
  jwtScopeClaim: text(
    '',
    "claim that restricts the token's permissions, as in `topic:orders:read,write`",
  ),
  jwtAlgorithms: {
    ...list('accepted signature algorithms'),
    default: ['RS256', 'ES256', 'EdDSA'],
    choices: signatureAlgorithms,
  },
  jwtClockToleranceMs: ms(5000, 'allowed clock skew for JWTs', { min: 0, max: 300_000 }),
} as const satisfies Record<string, Setting>

const cluster = {
  node: text('', 'id of this node; without it the broker is standalone. Optional with `storage`'),
  peers: list('all nodes, including this one, as `NODE=ws://HOST:PORT`'),
  peerHost: text('127.0.0.1', 'address of the peer listener; the port comes from `peers`'),
  peerUrl: text(
    '',
    "with `storage`: this broker's peer listener, as `ws://HOST:PORT`; by default a free port on `host`",
  ),
  join: flag(
    false,
    'never create a log: join a cluster after `logloom cluster add`, or wait for a standalone broker to ' +
      'bring its log into the new cluster',
  ),
  clusterId: text('logloom', 'cluster name; must match on all nodes'),
  clusterSecretFile: text('', 'file with the secret shared by all nodes'),
  clusterSecret: text('', 'the secret itself; prefer `clusterSecretFile`'),
  otherClusterSecretFile: text('', 'file with a second accepted secret, for rotation'),
  roles: {
    ...list('`broker`, `logserver` or both'),
    default: ['broker', 'logserver'],
    choices: ['broker', 'logserver'],
  },
  rack: text('', "this node's rack or availability zone; replicas are spread over racks"),
  kafkaRackRedirects: flag(
    true,
    'redirect Kafka consumers with `client.rack` to a broker in their rack',
  ),
  label: list(
    "this node's labels; the loglet spec `native,on=LABEL` uses only the nodes with that label",
  ),
  peerTlsCertFile: text('', 'certificate (PEM); enables TLS between nodes'),
  peerTlsKeyFile: text('', 'private key (PEM) for `peerTlsCertFile`'),
  peerTlsCaFile: text('', 'CA (PEM) that signs the node certificates'),
} as const satisfies Record<string, Setting>

const storage = {
  storage: text(
    '',
    '`s3://BUCKET/PREFIX` for the log, the metastore and checkpoints; `data` is then only a cache',
  ),
  readOnly: flag(
    false,
    'with `storage`: serve the log as of startup, and never write to the bucket',
  ),
  asOf: text(
    '',
    'with `readOnly`: serve the log as of a past time, such as `-10m`, a log position, or `before:EVENT`',
  ),
  promote: flag(
    false,
    'make the mirror at the address in `storage` or `fromStorage` the primary, and fence the old primary',
  ),
  fromStorage: text(
    '',
    '`s3://BUCKET/PREFIX` of a log to take over and continue on local disks, as a standalone broker; needs an ' +
      'empty data directory',
  ),
  removeMirror: text('', 'id of a mirror to remove at startup, if the broker cannot start with it'),
  data: text('./.logloom', 'data directory; optional for a `memory` log'),
  logDirs: list(
    'directories for `file` loglets and replicas, one per disk; by default the data directory',
  ),
  lostLogDirs: list(
    'ids of permanently lost log directories; the broker starts without them and their records',
  ),
  sortFiles: flag(
    true,
    'rewrite full log files by partition in the background, so that old records are read faster',
  ),
  acceptLoss: text('', 'start despite lost data; the value is the loss id in the startup error'),
  assumeLoss: flag(
    false,
    'declare that a restored copy or a promoted mirror lacks acknowledged writes, so that partitions skip ' +
      '`offsetJump` offsets; remove it after one start; see docs/operate/recover.md',
  ),
  offsetJump: count(
    2 ** 32,
    'number of offsets that each partition skips after data loss; a partition that has lost more records ' +
      'reuses offsets; see docs/operate/recover.md',
    { max: 2 ** 32 },
  ),
  loglet: text(
    'striped:auto:file',
    'loglet spec for a new log; change an existing log with `logloom log switch`',
    ['file', 'memory', 'native'],
  ),
  metastore: text(
    'file',
    'where the segment chain is stored: `file`; in a cluster, `paxos` (on its own nodes) or a backend URL',
    ['file', 'paxos'],
  ),
  appendsInFlightMax: count(8, 'concurrent log appends per stripe', {
    limit: 'writes join the next entry',
  }),
  entryBytesMax: bytes(mib, 'size up to which concurrent writes are grouped into one log entry'),
  memoryLogletBytesMax: bytes(256 * mib, 'capacity of a `memory` loglet', {
    limit: '`STORAGE_FULL`',
  }),
  stateCommitIntervalMs: ms(30_000, 'how often to commit the state store; more often under load'),
  snapshotHoldMsMax: ms(21_600_000, 'how long a snapshot may pause retention and compaction', {
    limit: '`SNAPSHOT_EXPIRED`',
  }),
  clockJumpMaxMs: ms(
    600_000,
    'largest clock change or downtime that the broker accepts without delaying deletion',
    {
      limit: 'data that expires only because of the jump is kept for another day',
    },
  ),
} as const satisfies Record<string, Setting>

const backends = {
  logletModules: list('paths or package names of modules that provide custom loglets'),
  zookeeperAuthFile: text('', 'file with `USER:PASSWORD` for ZooKeeper digest authentication'),
  zookeeperTlsCaFile: text('', 'CA (PEM) for ZooKeeper URLs with `?tls=true`'),
  zookeeperTlsCertFile: text('', 'client certificate (PEM) for ZooKeeper'),
  zookeeperTlsKeyFile: text('', 'client key (PEM) for ZooKeeper'),
  etcdAuthFile: text('', 'file with `USER:PASSWORD` for etcd'),
  etcdTlsCaFile: text('', 'CA (PEM) for etcd URLs with `?tls=true`'),
  etcdTlsCertFile: text('', 'client certificate (PEM) for etcd'),
  etcdTlsKeyFile: text('', 'client key (PEM) for etcd'),
  kafkaAuthFile: text('', 'file with `USER:PASSWORD` for `kafka://` URLs with `?sasl=`'),
  kafkaTlsCaFile: text('', 'CA (PEM) for `kafka://` URLs with `?tls=true`'),
  kafkaTlsCertFile: text('', 'client certificate (PEM) for `kafka://` URLs'),
  kafkaTlsKeyFile: text('', 'client key (PEM) for `kafka://` URLs'),
} as const satisfies Record<string, Setting>

const topics = {
  autoCreateTopicsEnable: flag(true, 'create a topic on its first write'),
  numPartitions: count(1, 'default partition count of a new topic'),
  partitionsPerTopicMax: count(10_000, 'partitions per topic', { limit: '`INVALID_PARTITIONS`' }),
  logRetentionMs: ms(
    retentionMsDefault,
    'default `retention.ms`: how long records are kept; -1: forever; unless it is set, unfinished work stays',
    { min: -1 },
  ),
  logRetentionBytes: bytes(
    -1,
    'default `retention.bytes`: size kept per partition; -1: unlimited',
    { min: -1 },
  ),
  retentionCheckIntervalMs: ms(30_000, 'how often to enforce retention'),
} as const satisfies Record<string, Setting>

const cleaner = {
  reclaimBytesMin: bytes(
    64 * mib,
    'amount of deleted data at the start of the log that triggers a trim; retention also runs each time this ' +
      'much is written',
    { min: 0 },
  ),
  logSizeTargetPercent: {
    ...count(
      200,
      'target log size as a percentage of the live data; `reclaimBytesMin` is added to it',
      {
        min: 110,
        limit: 'old live records are relocated and the log is trimmed',
      },
    ),
    unit: '%',
  },
  logCleanerIoMaxBytesPerSecond: {
    ...count(
      64 * mib,
      'throttle for relocation, compaction and tiering; the log grows if producers outpace it',
      { min: 1024 },
    ),
    unit: 'bytes/s',
  },
  logCleanerBackoffMs: ms(15_000, 'how often to check for partitions to compact'),
  logCleanerDedupeBufferSize: bytes(128 * mib, 'compaction memory, 22 bytes per new record', {
    min: 4096,
    limit: 'several passes',
  }),
  logCleanerTailBytes: bytes(mib, "how much of each partition's newest data is left uncompacted", {
    min: 0,
  }),
  historyMs: ms(
    -1,
    'how long mistakes can be undone, until `history set` is used; 0: off; -1: an hour, within 5% of the disk',
    { min: -1 },
  ),
  logEraseIntervalMs: ms(
    -1,
    'how often to rewrite the log, so that deleted records leave the storage; -1: weekly, and only below 1 GiB',
    { min: -1 },
  ),
} as const satisfies Record<string, Setting>

const tiering = {
  tierTo: text('', 'where old segments move, such as `s3://BUCKET/PREFIX`; enables tiered storage'),
  tierAfterMs: ms(86_400_000, 'age at which segments are tiered; -1: no limit', { min: -1 }),
  tierAfterBytes: bytes(
    10 * 1024 * mib,
    'untiered log size above which old segments move; -1: no limit',
    { min: -1 },
  ),
  tierCacheBytes: bytes(1024 * mib, 'LRU disk cache for reads from tiered storage', { min: 0 }),
} as const satisfies Record<string, Setting>

const memory = {
  memoryLimitBytes: bytes(
    0,
    "the container's memory limit, if the platform hides it; sizes the heap and the caches; 0: detect it",
    { min: 0 },
  ),
  memoryBudgetBytes: bytes(
    0,
    'memory for requests, responses and caches; 0: a quarter of the heap, from 64 MiB to 1 GiB',
    { min: 0, limit: 'requests wait or get `THROTTLED`, and stalled clients are disconnected' },
  ),
  backlogBytesMax: bytes(64 * mib, 'total size of the in-flight writes of all connections', {
    limit: '`THROTTLED`',
  }),
  queueTimeTargetMs: ms(500, 'target queue time for writes under overload', {
    limit: 'clients above their fair share get `THROTTLED`',
  }),
  tailCacheBytes: bytes(
    64 * mib,
    'limit for the newest records in memory, within memoryBudgetBytes',
    { min: 0 },
  ),
} as const satisfies Record<string, Setting>

const connections = {
  connectionsMax: count(20_000, 'open connections', {
    limit: 'one that has not logged in is closed, or else HTTP 503',
  }),
  connectionsPerAddressMax: count(
    1000,
    'connections per non-loopback address or IPv6 /64; raise it behind a proxy',
    { limit: 'an idle HTTP connection is closed, or else the new one' },
  ),
  handshakesPerSecondMax: count(
    1000,
    'new WebSocket connections per second; a quarter of that per non-loopback address',
    { limit: 'HTTP 503' },
  ),
  strangersMax: count(
    2000,
    'connections that have not logged in yet, and as many idle HTTP connections',
    {
      limit: 'an old one is closed',
    },
  ),
  helloTimeoutMs: ms(wireLimits.helloTimeoutMs, 'time to send `hello`', {
    limit: 'close code 1008',
  }),
  messageTimeoutMs: ms(30_000, 'time to finish sending a message', { limit: 'close code 1008' }),
  requestsInFlightMax: count(1024, 'in-flight requests per connection', {
    limit: 'reading pauses',
  }),
  bytesInFlightMax: bytes(8 * mib, 'in-flight request bytes per connection', {
    limit: 'reading pauses',
  }),
  outputBytesHigh: bytes(256 * 1024, 'send buffer size per connection that triggers backpressure'),
  slowConsumerMs: ms(10_000, 'how long a client may read nothing while above `outputBytesHigh`', {
    limit: 'close code 3008',
  }),
  outputBytesMax: bytes(8 * mib, 'send buffer per connection; `fetch` responses use at most half', {
    limit: 'close code 3008',
  }),
} as const satisfies Record<string, Setting>

const requests = {
  frameBytesMax: bytes(wireLimits.frameBytesMax, 'WebSocket message size', {
    limit: 'close code 1009',
  }),
  socketRequestMaxBytes: bytes(32 * mib, 'Kafka request size', {
    limit: 'the connection is closed',
  }),
  batchBytesMax: bytes(
    wireLimits.batchBytesMax,
    'default `max.message.bytes`: batch size, including its header',
    { limit: '`MESSAGE_TOO_LARGE`' },
  ),
  topicBatchBytesMax: bytes(
    wireLimits.topicBatchBytesMax,
    "cap on a topic's `max.message.bytes`; if you set `batchBytesMax` or `frameBytesMax`, the default is " +
      'derived from that setting',
    { limit: '`MESSAGE_TOO_LARGE`' },
  ),
  recordsPerPublishMax: count(1000, 'records per `publish`', { limit: '`LIMIT_EXCEEDED`' }),
  fetchBytesMax: bytes(4 * mib, 'cap on `maxBytes` of a `fetch`'),
  fetchWaitMsMax: ms(60_000, 'cap on `maxWaitMs` of a `fetch`'),
  subscriptionsMax: count(10_000, 'subscriptions per connection', { limit: '`LIMIT_EXCEEDED`' }),
  creditBytesMax: bytes(
    64 * mib,
    "cap on a subscription's flow-control credit: the bytes that the broker may push before the client asks " +
      'for more',
  ),
} as const satisfies Record<string, Setting>

const groups = {
  offsetsRetentionMs: ms(
    retentionMsDefault,
    'how long to keep an empty group, an unused queue, or the offsets of a topic that either has left; unless it ' +
      "is set, the SDK's groups and queues stay while their next unread " +
      'record does; none expires in the first 5 minutes after startup',
  ),
  groupSweepIntervalMs: ms(1000, 'how often to check for timed-out members'),
  groupMinSessionTimeoutMs: ms(6000, 'minimum session timeout for Kafka clients', {
    limit: '`INVALID_SESSION_TIMEOUT`',
  }),
  groupInitialRebalanceDelayMs: ms(
    300,
    'how long a new Kafka group waits for more members; each join extends it',
    { min: 0 },
  ),
  groupConsumerSessionTimeoutMs: ms(45_000, 'session timeout for `group.protocol=consumer`'),
  groupConsumerHeartbeatIntervalMs: ms(
    3000,
    'heartbeat interval for `group.protocol=consumer`; shorter during a rebalance',
  ),
  producerIdExpirationMs: ms(86_400_000, 'how long an idle producer id stays valid', {
    limit: '`UNKNOWN_PRODUCER`',
  }),
  transactionMaxTimeoutMs: ms(900_000, 'maximum transaction timeout', {
    limit: '`INVALID_TRANSACTION_TIMEOUT`',
  }),
} as const satisfies Record<string, Setting>

const quotas = {
  quotaProducerByteRate: { ...quota('produce rate', 'throttled'), unit: 'bytes/s' },
  quotaConsumerByteRate: { ...quota('consume rate', 'throttled'), unit: 'bytes/s' },
  quotaRequestRate: quota('request rate (per second)', 'throttled'),
  quotaConnections: quota('open connections', '`QUOTA_EXCEEDED`, close code 1013'),
  quotaInFlightBytes: { ...quota('in-flight request bytes', 'reading pauses'), unit: 'bytes' },
  quotaTopics: quota('topics', '`QUOTA_EXCEEDED`'),
  quotaPartitions: quota('partitions', '`QUOTA_EXCEEDED`'),
} as const satisfies Record<string, Setting>

const schemas = {
  schemaRegistryUrl: text(
    '',
    'external schema registry to decode with, instead of the built-in one: `http[s]://[USER:PASSWORD@]HOST[/PATH]`',
  ),
} as const satisfies Record<string, Setting>

const operations = {
  logLevel: text('info', '`fatal`, `error`, `warn`, `info`, `debug`, `trace` or `silent`'),
  drainMs: ms(10_000, 'how long a graceful shutdown waits for in-flight requests', { min: 0 }),
  drainSpreadMs: ms(
    5000,
    'longest period over which a graceful shutdown staggers client reconnects; it uses 4 ms per connection, ' +
      'and at most half of `drainMs`',
    { min: 0 },
  ),
  metricsTopicsMax: count(500, 'topics with their own metrics', {
    min: 0,
    limit: 'the rest share `topic="_other"`',
  }),
  metricsPerPartition: flag(false, 'export offsets, size and lag per partition'),
  canaryIntervalMs: ms(0, 'how often to write and read back a record in `__canary`; 0: never', {
    min: 0,
  }),
} as const satisfies Record<string, Setting>

/** In documentation order. */
export const coreSettingsByCategory = {
  Listeners: listening,
  Security: security,
  Cluster: cluster,
  Storage: storage,
  'Storage backends': backends,
  'Topics and retention': topics,
  'Log cleaner': cleaner,
  'Tiered storage': tiering,
  'Memory and load': memory,
  Connections: connections,
  Requests: requests,
  'Groups, producers and transactions': groups,
  Quotas: quotas,
  Schemas: schemas,
  'Logging, metrics and shutdown': operations,
} as const satisfies Record<string, Record<string, Setting>>

export const coreSettings = {
  ...listening,
  ...security,
  ...cluster,
  ...storage,
  ...backends,
  ...topics,
  ...cleaner,
  ...tiering,
  ...memory,
  ...connections,
  ...requests,
  ...groups,
  ...quotas,
  ...schemas,
  ...operations,
} as const satisfies Record<string, Setting>

type CoreSettings = typeof coreSettings

/** applications/settings.ts adds those of the applications, by declaration merging. */
export interface DeclaredSettings extends CoreSettings {}

export type SettingName = keyof DeclaredSettings

type Extras = Pick<Setting, 'min' | 'max' | 'limit'>
type NumberSetting = Setting & { readonly type: 'number'; readonly default: number }

function text(
  value: string,
  doc: string,
  choices?: readonly string[],
): Setting & { type: 'string' } {
  return { type: 'string', default: value, doc, ...(choices && { choices }) }
}

function count(value: number, doc: string, extras: Extras = {}): NumberSetting {
  return { type: 'number', default: value, doc, ...extras }
}

function bytes(value: number, doc: string, extras?: Extras): NumberSetting {
  return { ...count(value, doc, extras), unit: 'bytes' }
}

function ms(value: number, doc: string, extras?: Extras): NumberSetting {
  return { ...count(value, doc, extras), unit: 'ms' }
}

/** A default quota, for principals without their own. 0 means unlimited. */
function quota(doc: string, limit: string): NumberSetting {
  return count(0, `${doc} per principal; 0: unlimited`, { min: 0, limit })
}

function flag(value: boolean, doc: string): Setting & { type: 'boolean' } {
  return { type: 'boolean', default: value, doc }
}

function list(doc: string): Setting & { type: 'list' } {
  return { type: 'list', default: [], doc }
}
