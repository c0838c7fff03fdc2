// The workloads that write. A write may fail during a fault, but its outcome must be truthful.

import { isTransient } from '../../../../client/base/failures.ts'
import { type Client, connectWriter, type LogloomError } from '../../../../client/index.ts'
import { check, checkEqual } from '../../service/checks.ts'
import { all, rowBytesMax, streamValueBytesMax } from './readers.ts'
import { digest, type Run, type Workload } from './run.ts'

export const writers = {
  async producer(run) {
    await run.page.backend.admin().createTopic('t', { partitions: 2 })
    const producer = (await run.page.connect()).producer()
    await checkWrites(run, run.values(10), value => producer.send('t', { value }), topicValues)
  },

  async connectWriter(run) {
    const client = await connectWriter(run.page.url, { ...run.page.options, lazy: true })
    const producer = client.producer()
    await checkWrites(run, run.values(10), value => producer.send('t', { value }), topicValues)
  },

  async 'a send while a read loads'(run) {
    const [history] = run.values(1)
    await run.page.backend.producer().send('history', { value: history as string })
    const client = await run.page.connect()
    const producer = client.producer()
    const [records] = await Promise.all([
      all(client.read('history', { from: 'beginning', until: 'end' })),
      checkWrites(run, run.values(6, 5000), value => producer.send('t', { value }), topicValues),
    ])
    checkEqual('the history', digest(records.map(({ value }) => value)), digest(history))
  },

  async transaction(run) {
    const { backend } = run.page
    await backend.admin().createTable('rows')
    const client = await run.page.connect()
    const commit = (value: string): Promise<unknown> =>
      client.transaction(async tx => {
        await tx.get(client.table('rows'), keyOf(value))
        tx.put(client.table('rows'), keyOf(value), '')
        tx.send('t', { value })
      })
    await checkWrites(run, run.values(10), commit, topicValues)
    const rows = await all(backend.table('rows').list())
    const keys = (await topicValues(backend)).map(keyOf)
    checkEqual('the rows', rows.map(({ key }) => key).sort(), keys.sort())
  },

  async 'table.put'(run) {
    await run.page.backend.admin().createTable('t')
    const table = (await run.page.connect()).table('t')
    const values = [...run.values(5, rowBytesMax), ...run.values(5, rowBytesMax)]
    await checkWrites(run, values, value => table.put(keyOf(value), value), topicValues)
  },

  async 'stream.append'(run) {
    await run.page.backend.stream('s').create()
    const stream = (await run.page.connect()).stream('s')
    const values = run.values(10, streamValueBytesMax)
    await checkWrites(run, values, value => stream.append(value), streamValues)
  },

  async pipeFrom(run) {
    const { backend, simulation } = run.page
    await backend.stream('s').create()
    run.start()
    const client = await run.page.connect()
    const values = run.values(10, streamValueBytesMax)
    async function* source(): AsyncGenerator<string> {
      for (const value of values) {
        await simulation.sleep(run.rng.pick([0, 100, 3000]))
        yield value
      }
    }
    const error = await errorOf(client.stream('s').pipeFrom(source()))
    const [stored, text] = [(await streamValues(backend)).join(''), values.join('')]
    const isEnded = (await backend.stream('s').describe())?.state === 'ended'
    check(run.hasFaults || error === undefined, `it failed on a slow link: ${String(error)}`)
    check(isEnded || error !== undefined, 'it succeeded, but the stream has not ended')
    check(isEnded ? stored === text : text.startsWith(stored), `the stream has ${digest(stored)}`)
  },
} satisfies Record<string, Workload>

/** Writes the values concurrently, and one more after the faults, which must succeed. */
async function checkWrites(
  run: Run,
  values: readonly string[],
  write: (value: string) => Promise<unknown>,
  storedValues: (backend: Client) => Promise<readonly string[]>,
): Promise<void> {
  const outcomes = new Map<string, Promise<LogloomError | undefined>>()
  run.start()
  await run.pace(values, value => void outcomes.set(digest(value), errorOf(write(value))))
  await Promise.all([run.calm, ...outcomes.values()])
  // Writes that have timed out may still occupy the link.
  if (run.hasFaults) await run.page.simulation.sleep(60_000)
  await write('last:')
  const stored = (await storedValues(run.page.backend)).map(digest)
  for (const [value, outcome] of outcomes) {
    const error = await outcome
    const count = stored.filter(each => each === value).length
    const problem = `${value} is stored ${count} times after ${String(error ?? 'its ack')}`
    if (error === undefined) check(count === 1, problem)
    else {
      check(run.hasFaults && isTransient(error), problem)
      check(
        count <= (error.retriable || error.details['outcome'] === 'not-written' ? 0 : 1),
        problem,
      )
    }
  }
  checkEqual(
    'the other values',
    stored.filter(value => !outcomes.has(value)),
    [digest('last:')],
  )
}

const keyOf = (value: string): string => value.slice(0, value.indexOf(':'))

export const errorOf = (work: Promise<unknown>): Promise<LogloomError | undefined> =>
  work.then(
    () => undefined,
    (error: LogloomError) => error,
  )

export async function topicValues(backend: Client): Promise<string[]> {
  const records = await all(backend.read('t', { from: 'beginning', until: 'end' }))
  return records.map(({ value }) => String(value))
}

async function streamValues(backend: Client): Promise<string[]> {
  const { endOffset = 0 } = (await backend.stream('s').describe()) ?? {}
  const records = await all(backend.stream('s').read({ limit: endOffset }))
  return records.map(({ value }) => value)
}
