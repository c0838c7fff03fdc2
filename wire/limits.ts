// Protocol limits (protocol.md 1, docs/reference/limits.md). The `hello` response gives a client the limits of its
// connection.

const kib = 1024
const mib = 1024 * kib

export const wireLimits = {
  /** Largest WebSocket message that the broker accepts, in bytes. */
  frameBytesMax: 2 * mib,
  /** Largest batch including its header, in bytes. */
  batchBytesMax: mib + 64,
  /** Largest batch of a topic with a higher `max.message.bytes`. It must fit in a log entry of 16 MiB. */
  topicBatchBytesMax: 15 * mib,
  /** Largest decompressed batch body. Bounds what a reader allocates for a small batch that declares a large body. */
  batchRawBytesMax: 64 * mib,
  /**
   * Records plus headers of a batch that the SDK builds or receives. Each becomes an object, however well it
   * compresses. A broker sends a stored batch with more in parts, so only a single record must not exceed it.
   */
  batchElementsMax: 262_144,
  /** Nesting of a frame; the frame's own map is level 1. */
  depthMax: 8,
  /** Array items and map pairs in a frame from a client. */
  elementsMax: 10_000,
  /** Array items and map pairs in a response or push that the SDK accepts. Higher because brokers send long lists. */
  replyElementsMax: 1_000_000,
  /** In-flight batches per lane. The broker remembers the same number of outcomes for deduplication. */
  producerInFlightMax: 5,
  /** Batches in one `produceMany`. The broker validates them without yielding. */
  batchesPerProduceMax: 256,
  /** How long a new connection may take to send its first frame. */
  helloTimeoutMs: 4500,
  /** Interval between the broker's WebSocket pings. A peer that has not responded by the next ping is disconnected. */
  pingIntervalMs: 20_000,
  /** A client sends a heartbeat when it has received this many bytes since its last one. */
  heartbeatBytes: 64 * kib,
} as const

/** The operations whose frames may exceed `frameBytesMax`, up to the `writeFrameBytesMax` in the `hello` response. */
export const largeFrameOps: ReadonlySet<unknown> = new Set([
  'produce',
  'publish',
  'publishIdempotent',
  'restoreBatches',
  'decodeRecords',
])
