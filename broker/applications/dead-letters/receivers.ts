// Checks that a group can receive replayed records, so that a replay never waits without an explanation.

import { LogloomError } from '../../../wire/errors.ts'
import { failedTopicName, workersGroupName } from '../../../wire/jobs.ts'
import type { Group } from '../../core/state/groups/group.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { failedJobsError } from './destination.ts'

const needed = "only Logloom's SDK, from 0.24.0 on, receives replays"

/**
 * @returns a warning if the records will have to wait
 * @throws UNKNOWN_GROUP; INVALID_REQUEST for jobs; INCONSISTENT_GROUP_PROTOCOL for a group of Kafka clients
 */
export async function checkReceivers(
  { broker, shareWorkers }: ApplicationContext,
  name: string,
  source: TopicState,
  letters: TopicState,
): Promise<string | undefined> {
  if (name === workersGroupName(source.name) && letters.name === failedTopicName(source.name))
    throw failedJobsError(letters.name, source.name)
  const group = broker.group(name)
  if (group !== undefined) return checkMembers(group, source)
  if (broker.shareGroup(name) === undefined) {
    throw new LogloomError(
      'UNKNOWN_GROUP',
      `group ${name} does not exist`,
      { group: name },
      { hint: 'start its consumer, and replay again' },
    )
  }
  if (await shareWorkers.takesReplays(name, source.name)) return undefined
  return `queue ${name} has no connected worker that takes replays of ${source.name}, so they wait for one: ${needed}`
}

function checkMembers(group: Group, source: TopicState): string | undefined {
  const { classic, holdings, name } = group
  const members = [...group.members.values()]
  const hasKafkaMembers = members.length > 0 || (classic?.members.size ?? 0) > 0
  if (hasKafkaMembers && members.every(({ readsAtOnce }) => readsAtOnce === true)) {
    throw new LogloomError(
      'INCONSISTENT_GROUP_PROTOCOL',
      `the members of group ${name} are Kafka clients, but ${needed}`,
      { group: name },
      { hint: 'let them consume the dead-letter topic instead' },
    )
  }
  if (members.length === 0)
    return `group ${name} has no members, so the records wait for one: ${needed}`
  if (!holdings.hasTopic(source.id))
    return `no member of group ${name} subscribes to ${source.name}, so the records wait for one`
  const others = members.filter(({ takesReplays }) => takesReplays !== true).length
  if (others === 0) return undefined
  return (
    `${others} of the ${members.length} members of group ${name} may not take replays, ` +
    `so the records of their partitions may wait: ${needed}`
  )
}
