// Reports the groups that have lost unread records to retention or a trim, and have not skipped them yet.

import { pluralize } from '../../../wire/text/plural.ts'
import { skipExpiredCommand } from '../../../wire/text/shell-quote.ts'
import { type Finding, finding } from '../host/health.ts'
import type { Group } from '../state/groups/group.ts'
import { readsTopic } from '../state/groups/read-topics.ts'
import type { ShareGroup } from '../state/share/share-group.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Steps } from '../state/steps.ts'
import { expiredUnread } from './group-lag.ts'

const groupsShownMax = 10

interface Loss {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly records: number
}

export function* findExpired(machine: StateMachine, now: () => number): Steps<readonly Finding[]> {
  const found: Finding[] = []
  const add = (text: string): void => {
    if (found.length < groupsShownMax) found.push(finding('GROUP_RECORDS_EXPIRED', text))
  }
  for (const group of machine.groups.registry.byName.values()) {
    const losses = yield* lossesOfGroup(machine, group, now())
    if (losses.length === 0) continue
    const command = skipExpiredCommand(group.name)
    add(
      `stop group ${group.name} and run \`${command}\` to skip its expired records: ${describe(losses)}`,
    )
  }
  for (const group of machine.shares.registry.byName.values()) {
    const losses = yield* lossesOfQueue(machine, group)
    if (losses.length > 0)
      add(
        `start a worker of queue ${group.name}, which skips its expired records: ${describe(losses)}`,
      )
  }
  return found
}

function* lossesOfGroup({ topics }: StateMachine, group: Group, now: number): Steps<Loss[]> {
  const losses: Loss[] = []
  for (const [topicId, offsets] of group.offsets) {
    if (!readsTopic(topics, group, topicId)) continue
    for (const [partition, { offset }] of offsets) {
      const topic = topics.byId.get(topicId)
      const state = topic?.partitions[partition]
      const records = state === undefined ? 0 : expiredUnread(topics, group, state, now)
      if (topic !== undefined && records > 0)
        losses.push({ topic: topic.name, partition, offset, records })
      yield
    }
  }
  yield
  return losses
}

function* lossesOfQueue({ topics }: StateMachine, group: ShareGroup): Steps<Loss[]> {
  const losses: Loss[] = []
  for (const share of group.partitions.values()) {
    const { topicId, partition } = share
    const topic = topics.byId.get(topicId)
    const state = topic?.partitions[partition]
    const range = state && share.expiredBelow(state.start, topics.jumpsOf(state))
    if (topic !== undefined && range !== undefined && readsTopic(topics, group, topicId))
      losses.push({ topic: topic.name, partition, offset: range[0], records: range[2] })
    yield
  }
  yield
  return losses
}

function describe(losses: readonly Loss[]): string {
  const { topic, partition, offset } = losses[0] as Loss
  const records = losses.reduce((sum, loss) => sum + loss.records, 0)
  const others =
    losses.length === 1 ? '' : ` and in ${pluralize(losses.length - 1, 'more partition')}`
  const deleted = pluralize(records, 'unread record')
  return `retention or a trim has deleted ${deleted}, from ${topic}[${partition}] ${offset} on${others}`
}
