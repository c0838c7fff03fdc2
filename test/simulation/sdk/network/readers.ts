// The workloads that read. The backend has written half of the values before, and writes the others meanwhile.

import { isTransient } from '../../../../client/base/failures.ts'
import { type Client, connectReader } from '../../../../client/index.ts'
import { checkEqual } from '../../service/checks.ts'
import { digest, type Run, type Workload } from './run.ts'

export const rowBytesMax = 262_144
export const streamValueBytesMax = 1_000_000

export const readers = {
  async read(run) {
    const { values } = await writeTopic(run, run.rng.pick([1, 3]))
    const client = await connectReader(run.page.url, { ...run.page.options, lazy: true })
    const seen: string[] = []
    const options = { from: 'beginning', limit: values.length } as const
    for await (const { value } of client.read('t', options)) seen.push(digest(value))
    checkEqual('the records', seen.sort(), values.map(digest).sort())
  },

  async 'filtered read'(run) {
    const values = (await writeTopic(run, run.rng.pick([1, 3]))).values.filter(isSelected)
    const client = await connectReader(run.page.url, { ...run.page.options, lazy: true })
    const seen: string[] = []
    const options = { ...selection, from: { last: 100 }, limit: values.length }
    for await (const { value } of client.read('t', options)) seen.push(digest(value))
    checkEqual('the records', seen.sort(), values.map(digest).sort())
  },

  async 'many reads'(run) {
    const { backend } = run.page
    const values = Array.from({ length: 5 }, () => run.values(1, 600_000)[0] as string)
    for (const [i, value] of values.entries()) await backend.producer().send(`t${i}`, { value })
    run.start()
    const client = await run.page.connect()
    const read = async (value: string, i: number): Promise<void> => {
      await run.page.simulation.sleep(run.rng.pick([0, 0, 5000]))
      const seen: string[] = []
      for await (const record of client.read(`t${i}`, { from: 'beginning', until: 'end' }))
        seen.push(digest(record.value))
      checkEqual('the records', seen, [digest(value)])
    }
    await Promise.all(values.map(read))
  },

  async consumer(run) {
    const { values } = await writeTopic(run, 2)
    const client = await run.page.connect()
    const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
    await checkAllHandled(run, values, handler => consumer.run(handler), run.hasFaults)
  },

  async queue(run) {
    const { values } = await writeTopic(run, 2)
    const client = await run.page.connect()
    const queue = client.queue({ group: 'g', topics: 't', autoOffsetReset: 'earliest' })
    await checkAllHandled(run, values, handler => queue.run(handler))
  },

  async worker(run) {
    const jobs = run.page.backend.jobs<string>('j')
    const { values } = await write(run, run.values(12), value => jobs.add(value))
    const client = await run.page.connect()
    await checkAllHandled(run, values, handler => client.jobs('j').work(handler))
  },

  async 'table.watch'(run) {
    const { rows, written } = await writeTable(run)
    const client = await run.page.connect()
    let seen = ''
    const watch = async (): Promise<void> => {
      for await (const state of client.table('t').watch()) seen = describeRows(state.rows.values())
    }
    await Promise.race([watch(), written.then(() => run.until(() => seen === rows()))])
    checkEqual('the rows', seen, rows())
  },

  async 'table.list'(run) {
    const { rows } = await writeTable(run, true)
    const client = await run.page.connect()
    const list = async (): Promise<string> => describeRows(await all(client.table('t').list()))
    const view = async (): Promise<string> => {
      let seen = ''
      await client.transaction(async tx => {
        seen = describeRows(await all(tx.list(client.table('t'))))
      })
      return seen
    }
    const results = await Promise.all([list, view].map(request => withRetry(run, client, request)))
    checkEqual('the rows', results, [rows(), rows()])
  },

  async 'stream.read'(run) {
    const { values } = await writeStream(run)
    const client = await run.page.connect()
    const records = await all(client.stream('s').read())
    checkEqual(
      'the text',
      digest(records.map(({ value }) => value).join('')),
      digest(values.join('')),
    )
  },
} satisfies Record<string, Workload>

interface Written {
  readonly values: readonly string[]
  readonly written: Promise<void>
}

/** Writes the first `before` values, starts the run, and writes the others in the background. */
async function write(
  run: Run,
  values: readonly string[],
  send: (value: string) => Promise<unknown>,
  before = values.length / 2,
): Promise<Written> {
  for (const value of values.slice(0, before)) await send(value)
  run.start()
  return { values, written: run.pace(values.slice(before), send) }
}

export async function writeTopic(run: Run, partitions: number, count = 12): Promise<Written> {
  const { backend, simulation } = run.page
  await backend.admin().createTopic('t', { partitions })
  const producer = backend.producer()
  return write(run, run.values(count), async value => {
    // Distinct timestamps order the partitions.
    await simulation.sleep(2)
    await producer.send('t', { key: `${isSelected(value)}/${run.rng.hex(2)}`, value })
  })
}

/** A filter for about half of the values of {@link writeTopic}. */
export const selection = { keyPrefix: 'true/' }
export const isSelected = (value: string): boolean => value.length % 2 === 0

/** @returns a function that describes the current rows */
export async function writeTable(run: Run, isStatic = false) {
  const { backend } = run.page
  await backend.admin().createTable('t')
  const table = backend.table('t')
  const rows = new Map<string, string>()
  const values = [0, 1, 2, 3].flatMap(() => run.values(4, rowBytesMax))
  const send = async (value: string): Promise<void> => {
    const key = `k${run.rng.int(10)}`
    const isDelete = rows.size > 3 && run.rng.chance(0.15)
    await (isDelete ? table.delete(key) : table.put(key, value))
    if (isDelete) rows.delete(key)
    else rows.set(key, digest(value))
  }
  const { written } = await write(run, values, send, isStatic ? values.length : undefined)
  return {
    written,
    rows: () =>
      [...rows.keys()]
        .sort()
        .map(key => `${key}=${rows.get(key)}`)
        .join(),
  }
}

export async function writeStream(run: Run): Promise<Written> {
  const stream = run.page.backend.stream('s')
  await stream.create()
  const values = run.values(12, streamValueBytesMax)
  const { written } = await write(run, values, value => stream.append(value))
  return { values, written: written.then(() => stream.close()) }
}

export function describeRows(rows: Iterable<{ key: string; value: unknown }>): string {
  return [...rows].map(({ key, value }) => `${key}=${digest(value)}`).join()
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

/** Delivery is at least once. A queue repeats a record also if its ack waits for longer than its lock. */
async function checkAllHandled(
  run: Run,
  values: readonly string[],
  start: (handler: (record: { readonly value: unknown }) => void) => Promise<void>,
  mayRepeat = true,
): Promise<void> {
  const seen: string[] = []
  const running = start(({ value }) => void seen.push(digest(value)))
  await Promise.race([running, run.until(() => new Set(seen).size >= values.length)])
  const handled = mayRepeat ? [...new Set(seen)] : seen
  checkEqual('the handled values', handled.sort(), values.map(digest).sort())
}

/** A single request may fail during a fault, but not on a link that is only slow. */
async function withRetry<T>(run: Run, client: Client, request: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await request()
    } catch (error) {
      if (!run.hasFaults || !isTransient(error) || client.currentStatus.type === 'closed')
        throw error
    }
  }
}
