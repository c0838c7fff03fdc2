// The accounts of principals. A throttled account outlives its connections, so reconnecting does not evade a quota.

import type { Clock } from '../../loglets/ports/ports.ts'
import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { Settings } from '../config/settings.ts'
import type { Principal } from '../security/principal.ts'
import { type Quota, type QuotaKind, quotaKinds } from '../security/quota.ts'
import { Account } from './account.ts'

/** Provides the quotas of principals. */
export interface QuotaSource {
  /** Changes whenever the quotas do. */
  readonly version: number
  quota(principal: string): Quota | undefined
}

/** The setting that holds the default for each quota kind. */
const quotaSettings = {
  producerByteRate: 'quotaProducerByteRate',
  consumerByteRate: 'quotaConsumerByteRate',
  requestRate: 'quotaRequestRate',
  connections: 'quotaConnections',
  inFlightBytes: 'quotaInFlightBytes',
  topics: 'quotaTopics',
  partitions: 'quotaPartitions',
} as const satisfies Record<QuotaKind, keyof Settings>

export class Accounts {
  private readonly source: QuotaSource
  private readonly defaults: Quota
  private readonly byName = new Map<string, Account>()
  private readonly clock: Clock

  constructor(settings: Settings, source: QuotaSource, clock: Clock) {
    this.clock = clock
    this.source = source
    this.defaults = defaultQuota(settings)
  }

  /** Counts a new connection and returns its account. @throws QUOTA_EXCEEDED */
  connect(principal: Principal): Account {
    const account = this.of(principal)
    const limit = account.quota.connections
    if (limit !== undefined && account.connections >= limit)
      throw quotaExceeded('connections', principal.name, limit, account.connections + 1, true)
    account.connections++
    return account
  }

  /** The account to charge for work that the broker does for a principal, which need not be connected. */
  of(principal: Principal): Account {
    const account = this.accountOf(principal)
    this.refresh(account)
    return account
  }

  disconnect(account: Account): void {
    account.connections--
    const isIdle = account.connections === 0 && !account.hasDebt(this.clock.now())
    if (isIdle && this.byName.get(account.name) === account) this.byName.delete(account.name)
  }

  /** Reloads the account's quota if it has changed. */
  refresh(account: Account): void {
    const { version } = this.source
    if (account.version === version) return
    account.version = version
    account.setQuota(this.quotaOf(account.name), this.clock.now())
  }

  /** The effective quota: for each kind the principal's own limit, else that of `User:*`, else the setting. */
  quotaOf(principal: string): Quota {
    return { ...this.defaults, ...this.source.quota(principal) }
  }

  /** Removes accounts that have no connections and are not throttled. */
  sweep(now: number): void {
    for (const [name, account] of this.byName)
      if (account.connections === 0 && !account.hasDebt(now)) this.byName.delete(name)
  }

  /** The accounts of authenticated principals. */
  all(): Iterable<Account> {
    return this.byName.values()
  }

  private accountOf({ name, mechanism }: Principal): Account {
    // Without authentication, fairness is per connection.
    if (mechanism === 'none') return new Account(name)
    let account = this.byName.get(name)
    if (account === undefined) {
      account = new Account(name)
      this.byName.set(name, account)
    }
    return account
  }
}

/** The default quota from the settings, where 0 means unlimited. */
function defaultQuota(settings: Settings): Quota {
  return Object.fromEntries(
    quotaKinds
      .map(kind => [kind, settings[quotaSettings[kind]]] as const)
      .filter(([, value]) => value > 0),
  )
}

export function quotaExceeded(
  kind: QuotaKind,
  principal: string,
  limit: number,
  actual: number,
  retriable = false,
): LogloomError {
  const unit = kind === 'inFlightBytes' ? 'in-flight byte' : kind.replace(/s$/, '')
  return new LogloomError(
    'QUOTA_EXCEEDED',
    `${principal} is limited to ${pluralize(limit, unit)} (quota ${kind}); this request would make it ${actual}`,
    { quota: kind, principal, limit, actual },
    {
      retriable,
      ...(kind === 'connections'
        ? {
            hint: `close a connection, or raise the quota: \`logloom quota set ${principal} --connections …\``,
          }
        : {}),
    },
  )
}
