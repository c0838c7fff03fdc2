// The roles that a topic can have, with the rules of each for erasure, backups and reporting
// (docs/reference/internal-topics.md).
//
// Each topic has exactly one role, which follows from its name and state. Maintenance, snapshots, lookups and health
// read the rules here instead of testing for a role, so a new role takes effect in all of them or does not compile.

import {
  isInternalTopicName,
  isManagedTopicName,
  isReplayTopicName,
} from '../../../../wire/topic-name.ts'
import { operationKeyPrefix } from '../undo/operations.ts'
import { isHidden, type TopicState } from './topics.ts'

export interface RoleRules {
  /**
   * What deletes its records:
   * - `settings`: retention and compaction, by the topic's own settings
   * - `source`: its group's progress, and the erasure of the originals (maintenance/cleaner/replay-erasure.ts)
   * - `abandonment`: the whole topic is dropped once its client has stopped (restore/activity.ts)
   * - `owner`: the application or operation that created it deletes the whole topic
   */
  readonly erasedBy: 'settings' | 'source' | 'abandonment' | 'owner'
  /** Whether a snapshot has it, and when a restore selects it: by default, with its source, or only by its name. */
  readonly restored: 'always' | 'withSource' | 'ifNamed' | 'never'
  /**
   * Where clients see it:
   * - `listing`: among the topics or the streams
   * - `lag`: only its group finds it, and its records count in the lag of the source
   * - `health`: a finding names it once it is abandoned
   * - `owner`: only its application or operation reports it
   */
  readonly reportedIn: 'listing' | 'lag' | 'health' | 'owner'
}

export const roleRules = {
  /** Also copies, and the topics of applications that clients create. */
  ordinary: { erasedBy: 'settings', restored: 'always', reportedIn: 'listing' },
  /** Each broker creates its own. */
  canary: { erasedBy: 'settings', restored: 'ifNamed', reportedIn: 'listing' },
  idempotencyKeys: { erasedBy: 'settings', restored: 'always', reportedIn: 'listing' },
  replay: { erasedBy: 'source', restored: 'withSource', reportedIn: 'lag' },
  /** It has only hashes. */
  merkleTree: { erasedBy: 'owner', restored: 'withSource', reportedIn: 'owner' },
  stream: { erasedBy: 'owner', restored: 'always', reportedIn: 'listing' },
  /** It waits for its initial content. */
  creatingStream: { erasedBy: 'owner', restored: 'never', reportedIn: 'owner' },
  /** A running snapshot still reads it. */
  deletedStream: { erasedBy: 'owner', restored: 'never', reportedIn: 'owner' },
  /** A hidden topic of `snapshot restore`. */
  restoring: { erasedBy: 'abandonment', restored: 'never', reportedIn: 'health' },
  importing: { erasedBy: 'abandonment', restored: 'never', reportedIn: 'health' },
  /** A hidden topic of a restore that the broker runs itself, and therefore never abandons. */
  undoing: { erasedBy: 'owner', restored: 'never', reportedIn: 'owner' },
} as const satisfies Record<string, RoleRules>

export type TopicRole = keyof typeof roleRules

/** The topics that the broker creates for itself, with their `retention.ms`. */
export const systemTopics = {
  canary: { name: '__canary', retentionMs: 600_000 },
  idempotencyKeys: { name: '__idempotency', retentionMs: 24 * 3_600_000 },
} as const satisfies Partial<Record<TopicRole, { name: string; retentionMs: number }>>

/** The roles of the internal topics that applications create, with the suffix of their names. */
const applicationSuffixes: readonly (readonly [TopicRole, RegExp])[] = [
  ['merkleTree', /^\d+\.\d+$/],
]

/** Whether an application may create an internal topic with this suffix, which needs a role. */
export const hasRole = (suffix: string): boolean =>
  applicationSuffixes.some(([, pattern]) => pattern.test(suffix))

const systemRoles: ReadonlyMap<string, TopicRole> = new Map(
  Object.entries(systemTopics).map(([role, { name }]) => [name, role as TopicRole]),
)

export function roleOf(topic: TopicState): TopicRole {
  const { name, restore, status } = topic
  if (restore !== undefined && isHidden(topic)) {
    if (restore.source !== undefined) return 'importing'
    return restore.id.startsWith(operationKeyPrefix) ? 'undoing' : 'restoring'
  }
  if (status === 'creating') return 'creatingStream'
  return status === 'deleted' ? 'deletedStream' : roleOfName(name)
}

/** The role of a topic in an archive, which has no hidden ones. */
export function roleOfName(name: string): TopicRole {
  if (!name.includes('/')) return systemRoles.get(name) ?? 'ordinary'
  if (isManagedTopicName(name)) return 'stream'
  if (isReplayTopicName(name)) return 'replay'
  if (!isInternalTopicName(name)) return 'ordinary'
  const suffix = name.slice(name.indexOf('/') + 1)
  // A restore accepts any suffix for a tree.
  return applicationSuffixes.find(([, pattern]) => pattern.test(suffix))?.[0] ?? 'merkleTree'
}

export const rulesOf = (topic: TopicState): RoleRules => roleRules[roleOf(topic)]
