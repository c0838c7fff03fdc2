// Topic and partition quotas. The config of a topic records its creator, whose quota it counts against.
//
// The broker checks its local state before proposing, so two concurrent requests may both pass. Topics created while
// authentication is off have no owner and together count as one principal.

import type { StateView } from '../../core/api.ts'
import { quotaExceeded } from '../../core/load/accounts.ts'
import { anonymous, type Principal } from '../../core/security/principal.ts'
import type { Quota } from '../../core/security/quota.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'

/** Set at creation and never changed. */
export const ownerKey = 'owner'

export type QuotaOf = (principal: string) => Quota

/** The config entry that records this principal as a topic's owner. */
export function ownership({ name, mechanism }: Principal): Readonly<Record<string, string>> {
  return mechanism === 'none' ? {} : { [ownerKey]: name }
}

/** The config without the owner key, as it is shown to clients. */
export function settableConfig(
  config: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const { [ownerKey]: _, ...settable } = config
  return settable
}

export function ownerOf({ config }: TopicState): string {
  return config[ownerKey] ?? anonymous.name
}

/** @throws QUOTA_EXCEEDED if adding `more` would exceed the quota of `owner` */
export function checkTopicQuota(
  broker: Pick<StateView, 'topics' | 'managedTopics'>,
  quotaOf: QuotaOf,
  owner: string,
  more: { readonly topics: number; readonly partitions: number },
): void {
  const quota = quotaOf(owner)
  if (quota.topics === undefined && quota.partitions === undefined) return
  const managed = broker.managedTopics.countOf(owner === anonymous.name ? undefined : owner)
  let [topics, partitions] = [more.topics + managed, more.partitions + managed]
  for (const topic of broker.topics()) {
    if (ownerOf(topic) !== owner) continue
    topics++
    partitions += topic.partitions.length
  }
  if (quota.topics !== undefined && more.topics > 0 && topics > quota.topics)
    throw quotaExceeded('topics', owner, quota.topics, topics)
  if (quota.partitions !== undefined && partitions > quota.partitions)
    throw quotaExceeded('partitions', owner, quota.partitions, partitions)
}
