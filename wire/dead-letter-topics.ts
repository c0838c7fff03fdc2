// Finds where the dead letters of a topic's readers are, for a user who has looked for them in the topic itself.

import { deadLetterSourceOf, defaultDeadLetterTopic } from './dead-letters.ts'
import type { Responses } from './responses/responses.ts'

interface Source {
  listGroups(options: { readonly topic: string }): Promise<Responses['listGroups']['groups']>
  describeFailures(group: string): Promise<Responses['describeFailures']>
}

const groupsMax = 50

/** The existing dead-letter topics that the caller may describe. */
export async function findDeadLetterTopics(
  admin: Source,
  topic: string,
): Promise<readonly string[]> {
  const groups = (await admin.listGroups({ topic })).slice(0, groupsMax)
  const described = await Promise.all(groups.map(({ group }) => admin.describeFailures(group)))
  const topics = new Set(described.flatMap(({ deadLetterTopics = [] }) => deadLetterTopics))
  // A queue has a default topic for each of its sources.
  const isForTopic = (name: string): boolean =>
    deadLetterSourceOf(name) === undefined || name === defaultDeadLetterTopic(topic)
  return [...topics].filter(name => name !== topic && isForTopic(name)).sort()
}
