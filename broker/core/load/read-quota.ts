// Limits a response to what its client's quota repays quickly, like Kafka's cap on fetch sizes (KAFKA-9677). The
// connection is muted until then, so a larger one would make the client's acks, commits and writes time out.

export interface ReadQuota {
  readonly bytesPerSecond: number
  /** For one response, which still has at least one batch or row. */
  readonly bytesMax: number
}

const responseSecondsMax = 2

/** Undefined without a rate. The `connections` share it. */
export function readQuota(
  bytesPerSecond: number | undefined,
  connections = 1,
): ReadQuota | undefined {
  if (bytesPerSecond === undefined) return undefined
  const bytesMax = Math.ceil((bytesPerSecond * responseSecondsMax) / Math.max(1, connections))
  return { bytesPerSecond, bytesMax }
}

/** The size limit of a response: the lowest of the limits and the quota's. */
export function withinQuota(quota: ReadQuota | undefined, ...limits: readonly number[]): number {
  return Math.min(quota?.bytesMax ?? Infinity, ...limits)
}
