// Helpers for tests of the SDK's tables.

import { onTestFinished, vi } from 'vitest'
import { type Client, type ClientOptions, connect, type Table } from '../../../../client/index.ts'
import { RequestChannel } from '../../../../wire/transport/channel.ts'

/** Connects a client that is closed after the test. */
export async function connectForTest(url: string, options: ClientOptions = {}): Promise<Client> {
  const client = await connect(url, options)
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

/** Returns a function that counts the requests of this process since this call, by operation. */
export function countRequests(): () => Record<string, number> {
  const spy = vi.spyOn(RequestChannel.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  return () => {
    const counts: Record<string, number> = {}
    for (const [op] of spy.mock.calls) counts[op] = (counts[op] ?? 0) + 1
    return counts
  }
}

/** Creates a table of JSON numbers, if it does not exist yet. */
export async function numbers(client: Client, name = 't'): Promise<Table<number>> {
  await client.admin().createTable(name, { ifNotExists: true })
  return client.table<number>(name, { as: 'json' })
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

export async function keysOf<K>(rows: AsyncIterable<{ readonly key: K }>): Promise<K[]> {
  return (await collect(rows)).map(({ key }) => key)
}

/** The values in a topic, as text. */
export async function valuesIn(client: Client, topic: string): Promise<(string | null)[]> {
  const records = await collect(client.read(topic, { from: 'beginning', until: 'end' }))
  return records.map(({ value }) => value)
}

/** Matches an error with this code whose message contains `text`. */
export function errorWith(code: string, text = ''): object {
  return { code, message: { asymmetricMatch: (message: string) => message.includes(text) } }
}

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
