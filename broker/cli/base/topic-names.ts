// Resolves a command's topics from names and a pattern.

import { type Client, LogloomError } from '../../../client/index.ts'

/**
 * Returns the named topics plus the existing topics that match `pattern`. As in a group, a copy never matches.
 * @throws UNKNOWN_TOPIC if there are none, INVALID_REQUEST for an invalid pattern
 */
export async function resolveTopics(
  client: Client,
  named: readonly string[],
  pattern: string | undefined,
): Promise<readonly string[]> {
  if (pattern === undefined) return named
  const { checkPattern, matchesPattern } = await import('../../core/state/groups/pattern.ts')
  checkPattern(pattern)
  const all = await client.admin().listTopics()
  const matching = all
    .filter(({ topic, copyOf }) => copyOf === undefined && matchesPattern(pattern, topic))
    .map(({ topic }) => topic)
  const topics = [...new Set([...named, ...matching])]
  if (topics.length > 0) return topics
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `no topic matches ${JSON.stringify(pattern)}`,
    {},
    {
      hint: "a pattern is a regular expression that must match the whole name, such as 'orders-.*'",
    },
  )
}
