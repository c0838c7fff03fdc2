// Helpers for tests that compare a table's rows with its changelog.

import { expect, onTestFinished } from 'vitest'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'

export interface Started {
  readonly running: RunningBroker
  readonly client: Client
  readonly close: () => Promise<void>
}

/** A broker, by default in memory, and a client. Both are closed after the test. */
export async function brokerAndClient(options: StartBrokerOptions = {}): Promise<Started> {
  const running = await startBroker({ port: 0, loglet: 'memory', ...options })
  const client = await clientOf(running)
  const close = (): Promise<void> => client.close().then(() => running.close())
  onTestFinished(close)
  return { running, client, close }
}

export async function clientOf({ url }: Pick<RunningBroker, 'url'>): Promise<Client> {
  const client = await connect(url)
  onTestFinished(() => client.close())
  return client
}

/** Each row as `key=value@revision`, sorted. */
export async function rowsOf(client: Client, table: string): Promise<string[]> {
  const rows: string[] = []
  for await (const { key, value, revision } of client.table(table).list())
    rows.push(`${key}=${value}@${revision}`)
  return rows.sort()
}

/** Expects the rows to be the newest readable record of each key in the changelog. @returns the rows */
export async function expectFold(client: Client, table: string): Promise<string[]> {
  const newest = new Map<unknown, string>()
  const options = { from: 'beginning', until: 'end', onGap: () => {} } as const
  for await (const { key, value, offset } of client.read(table, options))
    if (value === null) newest.delete(key)
    else newest.set(key, `${key}=${value}@${offset}`)
  const rows = await rowsOf(client, table)
  // One string is much faster to compare than many.
  expect(rows.join('\n')).toBe([...newest.values()].sort().join('\n'))
  return rows
}

export const withoutRevisions = (rows: readonly string[]): string[] =>
  rows.map(row => row.replace(/@\d+$/, ''))

/** Produces the keys `[from, to)` to the table's topic. */
export async function fill(
  client: Client,
  table: string,
  from: number,
  to: number,
  value: string | null = 'v',
): Promise<void> {
  const producer = client.producer()
  const send = (_: unknown, i: number) => producer.send(table, { key: `k${from + i}`, value })
  await Promise.all(Array.from({ length: to - from }, send))
  await producer.close()
}
