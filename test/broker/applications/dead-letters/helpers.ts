// Writes dead letters and receives their replays, for the tests of this folder.

import type { Client, DeadLetter, DeadLetterOptions } from '../../../../client/index.ts'
import { until } from '../../../support/until.ts'

export const earliest = { autoOffsetReset: 'earliest' } as const

/** The headers that a failure of `group` at this offset of `orders` adds. */
export function failureHeaders(group: string, offset: number, partition = 0, message = 'down') {
  const fields = { topic: 'orders', partition, offset, group, message }
  return Object.entries(fields).map(
    ([name, value]) => [`__dlq.errors.${name}`, String(value)] as const,
  )
}

export async function pending(client: Client, options: DeadLetterOptions = {}, topic = 'dlq') {
  const letters: DeadLetter[] = []
  for await (const letter of client.admin().listDeadLetters(topic, options)) letters.push(letter)
  return letters
}

export async function readAll(client: Client, topic: string) {
  const records = []
  for await (const record of client.read(topic, { from: 'beginning', until: 'end' }))
    records.push(record)
  return records
}

export async function lagOf(client: Client, group: string): Promise<number | undefined> {
  return (await client.admin().listGroups()).find(each => each.group === group)?.lag
}

export const caughtUp = (client: Client, group: string): Promise<boolean> =>
  until(async () => (await lagOf(client, group)) === 0)

/** Lets a group or queue dead-letter all of `orders`, and stops it. */
export async function failAll(
  client: Client,
  kind: 'group' | 'queue',
  group: string,
  count: number,
) {
  await client.admin().createTopic('dlq', { ifNotExists: true })
  const fail = (): never => {
    throw new Error('down')
  }
  const rules = { deadLetter: 'dlq', deliveryCountLimit: 1, onError: () => {} }
  const member =
    kind === 'group'
      ? client.consumer({ groupId: group, topics: 'orders', ...earliest, onError: () => {} })
      : client.queue({ group, topics: 'orders', ...earliest, ...rules })
  const running = 'groupId' in member ? member.run(fail, { deadLetter: 'dlq' }) : member.run(fail)
  await until(async () => (await pending(client, { group })).length === count)
  await member.close()
  await running
}
