// What a node knows of another node's clocks. Times are in ms since the epoch.

export interface PeerClockSource {
  /** The clocks of the other nodes that are connected. */
  peerClocks(): readonly PeerClock[]
  /** Reads them again. Never rejects. */
  refreshClocks(): Promise<void>
  /** Without it, the members are this node and those of `peerClocks`. */
  memberClocks?(): MemberClocks
}

export interface PeerClock {
  /** Unused if the source has `memberClocks`. */
  readonly system?: number
  /** Absent unless the node runs a broker that knows the time. */
  readonly broker?: ClockReading
}

/** The system clocks that vote on the time. */
export interface MemberClocks {
  /** The number of members, up or not. */
  readonly total: number
  /** The clocks that were read recently, including this node's if it is a member. */
  readonly clocks: readonly number[]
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
