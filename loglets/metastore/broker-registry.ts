// The brokers that use a log without a fixed peer list. The registry is stored with the chain (backend-metastore.ts),
// so one compare-and-set covers both: a process that is no longer registered cannot change the chain.

export interface Registration {
  readonly node: string
  /** If `node` is a default, which other hosts may share: the name that only this host would get. */
  readonly uniqueName?: string | undefined
  /** Identifies the process. A node name has one registration at a time. */
  readonly incarnation: string
  /** The highest feature level that it supports; while it is starting, the registry's level. */
  readonly level: number
  /** Its peer listener; absent if it has none. */
  readonly peerUrl?: string
  /** Incremented while it cannot reach another broker, to show that it is alive. */
  readonly renewals: number
}

export interface BrokerRegistry {
  /** The highest feature level that may have been finalized. Older brokers must not register. */
  readonly level: number
  readonly brokers: readonly Registration[]
}

/** Replaces the brokers, and raises the level to what all of them support. */
export function withBrokers(
  registry: BrokerRegistry | undefined,
  brokers: readonly Registration[],
): BrokerRegistry {
  const supported = brokers.length === 0 ? 0 : Math.min(...brokers.map(({ level }) => level))
  return { ...registry, level: Math.max(registry?.level ?? 0, supported), brokers }
}

export function isBrokerRegistry(value: unknown): value is BrokerRegistry {
  const { level, brokers } = (value ?? {}) as Partial<BrokerRegistry>
  return Number.isSafeInteger(level) && Array.isArray(brokers) && brokers.every(isRegistration)
}

function isRegistration(value: unknown): boolean {
  const {
    node,
    incarnation,
    level,
    peerUrl = '',
    renewals,
  } = (value ?? {}) as Partial<Registration>
  return (
    [node, incarnation, peerUrl].every(field => typeof field === 'string') &&
    [level, renewals].every(Number.isSafeInteger)
  )
}
