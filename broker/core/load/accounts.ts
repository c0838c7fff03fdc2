// The accounts of principals. A throttled account outlives its connections, so reconnecting does not evade a quota.
//
// Each subject has the default quota. A minter's own quota limits the sum over its subjects, and separately its own
// connections, so that its users cannot lock it out.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { Settings } from '../config/settings.ts'
import { everyone } from '../security/acl.ts'
import type { Principal } from '../security/principal.ts'
import { type Quota, type QuotaKind, quotaKinds } from '../security/quota.ts'
import { Account } from './account.ts'

/** Provides the quotas of principals. */
export interface QuotaSource {
  /** Changes whenever the quotas do. */
  readonly version: number
  quota(principal: string): Quota | undefined
  /** Without the limits of `User:*`. */
  ownQuota(principal: string): Quota | undefined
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

/** The subjects of one minter that can be connected or throttled on a broker at the same time. */
export const subjectsPerMinterMax = 100_000

interface Minter {
  /** The parent of its subjects' accounts. */
  readonly total: Account
  readonly subjects: Map<string, Account>
}

export class Accounts {
  private readonly source: QuotaSource
  private readonly defaults: Quota
  private readonly byName = new Map<string, Account>()
  private readonly minters = new Map<string, Minter>()
  private readonly clock: Clock

  constructor(settings: Settings, source: QuotaSource, clock: Clock) {
    this.clock = clock
    this.source = source
    this.defaults = defaultQuota(settings)
  }

  /**
   * Counts a new connection and returns its account. The quota applies to control connections separately, so that a
   * client at the limit can still open one.
   * @throws QUOTA_EXCEEDED, LIMIT_EXCEEDED
   */
  connect(principal: Principal, isControl = false): Account {
    this.checkSubjectCount(principal)
    const account = this.of(principal)
    const { parent } = account
    const counter = isControl ? 'controlConnections' : 'connections'
    checkConnections(account, account[counter], parent === undefined ? principal.name : everyone)
    if (parent !== undefined) {
      checkConnections(parent, parent[counter], principal.name)
      parent[counter]++
    }
    account[counter]++
    return account
  }

  /** The account to charge for work that the broker does for a principal, which need not be connected. */
  of(principal: Principal): Account {
    const account = this.accountOf(principal)
    this.refresh(account)
    return account
  }

  disconnect(account: Account, isControl = false): void {
    const { name, parent } = account
    const counter = isControl ? 'controlConnections' : 'connections'
    account[counter]--
    if (parent !== undefined) parent[counter]--
    const accounts = parent === undefined ? this.byName : this.minters.get(parent.name)?.subjects
    if (account.isIdle(this.clock.now()) && accounts?.get(name) === account) accounts.delete(name)
  }

  /** Reloads the account's quota if it has changed. */
  refresh(account: Account): void {
    const { source, clock } = this
    if (account.version === source.version) return
    account.version = source.version
    const { name, parent } = account
    account.setQuota(this.quotaOf(parent === undefined ? name : everyone), clock.now())
    if (parent === undefined || parent.version === source.version) return
    parent.version = source.version
    parent.setQuota(source.ownQuota(parent.name) ?? {}, clock.now())
  }

  /** The effective quota: for each kind the principal's own limit, else that of `User:*`, else the setting. */
  quotaOf(principal: string): Quota {
    return { ...this.defaults, ...this.source.quota(principal) }
  }

  /** Removes accounts that have no connections and no recent load. */
  sweep(now: number): void {
    removeIdle(this.byName, now)
    for (const [name, { total, subjects }] of this.minters) {
      removeIdle(subjects, now)
      if (subjects.size === 0 && total.isIdle(now)) this.minters.delete(name)
    }
  }

  /** The accounts of authenticated principals and subjects. */
  *all(): Iterable<Account> {
    yield* this.byName.values()
    for (const { total, subjects } of this.minters.values()) yield* [total, ...subjects.values()]
  }

  private accountOf(principal: Principal): Account {
    const { name, mechanism, subject } = principal
    // Without authentication, fairness is per connection.
    if (mechanism === 'none') return new Account(name)
    if (subject === undefined) return findOrAdd(this.byName, name)
    const minter = this.minters.get(name) ?? { total: new Account(name), subjects: new Map() }
    this.minters.set(name, minter)
    return findOrAdd(minter.subjects, subjectAccountName(principal), minter.total)
  }

  private checkSubjectCount(principal: Principal): void {
    const subjects =
      principal.subject === undefined ? undefined : this.minters.get(principal.name)?.subjects
    if (subjects === undefined || subjects.size < subjectsPerMinterMax) return
    if (subjects.has(subjectAccountName(principal))) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `${principal.name} has reached the limit of ${subjects.size} active subjects (subjectsPerMinterMax)`,
      { limit: subjectsPerMinterMax, actual: subjects.size + 1 },
      { retriable: true, hint: 'retry, or spread the users over more brokers' },
    )
  }
}

function subjectAccountName({ name, subject }: Principal): string {
  return `subject ${subject} of ${name}`
}

function findOrAdd(accounts: Map<string, Account>, name: string, parent?: Account): Account {
  const account = accounts.get(name) ?? new Account(name, parent)
  accounts.set(name, account)
  return account
}

function removeIdle(accounts: Map<string, Account>, now: number): void {
  for (const [name, account] of accounts) if (account.isIdle(now)) accounts.delete(name)
}

/** `quotaName` is the principal whose quota sets the limit. @throws QUOTA_EXCEEDED */
function checkConnections({ name, quota }: Account, connections: number, quotaName: string): void {
  const limit = quota.connections
  if (limit === undefined || connections < limit) return
  const shown = quotaName === everyone ? `'${everyone}'` : quotaName
  throw quotaExceeded('connections', name, limit, connections + 1, {
    retriable: true,
    hint: `close a connection, or raise the quota: \`logloom quota set ${shown} --connections …\``,
  })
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
  options: { readonly retriable: boolean; readonly hint?: string } = { retriable: false },
): LogloomError {
  const unit = kind === 'inFlightBytes' ? 'in-flight byte' : kind.replace(/s$/, '')
  return new LogloomError(
    'QUOTA_EXCEEDED',
    `${principal} is limited to ${pluralize(limit, unit)} (quota ${kind}); this request would make it ${actual}`,
    { quota: kind, principal, limit, actual },
    options,
  )
}
