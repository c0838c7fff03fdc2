// What a node knows of another node's clocks. Times are in ms since the epoch.

export interface PeerClockSource {
  /** The clocks of the other nodes that are connected. */
  peerClocks(): readonly PeerClock[]
  /** Reads them again. Never rejects. */
  refreshClocks(): Promise<void>
}

export interface PeerClock {
  readonly system: number
  /** Absent unless the node runs a broker that knows the time. */
  readonly broker?: ClockReading
}

export interface ClockReading {
  readonly time: number
  /** See `TimeCorrections.epoch`. */
  readonly epoch: number
  /** Whether the node's system clock agrees. */
  readonly isTrusted: boolean
}

/** The earlier of two middle times, because a slow clock deletes nothing. */
export function lowerMedian(times: readonly number[]): number | undefined {
  return times.toSorted((a, b) => a - b)[(times.length - 1) >> 1]
}
