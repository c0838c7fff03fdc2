// An ack or a commit waits for the writes that its handler began (docs/reference/groups.md). Each worker begins a
// write behind a slow upload, and does not await it.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Client, Transaction } from '../../../../client/index.ts'
import * as platform from '../../../../wire/transport/platform.node.ts'
import type { ClientProcess } from '../client-process.ts'
import { type Simulation, simulate } from '../simulation.ts'

const input = { topics: 'in', autoOffsetReset: 'earliest' } as const
const group = { ...input, groupId: 'g' }
const manual = { ...group, autoCommit: false }
const queue = { ...input, group: 'g' }
/** Takes 60 s to upload, which is two lock durations. */
const large = new Uint8Array(600_000)
const uploadRate = 10

type Worker = (client: Client, work: () => unknown) => Promise<unknown>

const handlers = {
  'queue.run': (client, work) => client.queue(queue).run(work),
  'record.ack in a handler': (client, work) =>
    client.queue(queue).run(async record => (await work(), record.ack())),
  'record.reject': (client, work) =>
    client
      .queue({ ...queue, deadLetter: false, onError: () => {} })
      .run(async record => (await work(), record.reject())),
  'a job': (client, work) => client.jobs('in').work(work),
  'a job with an id': (client, work) => client.jobs('in').work(work),
  'auto-commit': (client, work) => client.consumer(group).run(work),
  'record.commit in a handler': (client, work) =>
    client.consumer(manual).run(async record => (await work(), record.commit())),
  'a dead-letter function': (client, work) =>
    client.consumer(group).run(() => Promise.reject(new Error('poison')), { deadLetter: work }),
  'the commit of a close': (client, work) => {
    const consumer = client.consumer({ ...group, autoCommitIntervalMs: 600_000 })
    return consumer.run(async () => (await work(), void consumer.close({ timeoutMs: 100_000 })))
  },
} satisfies Record<string, Worker>

const loops = {
  'record.ack in a loop': async (client, work) => {
    for await (const record of client.queue(queue)) {
      await work()
      void record.ack()
    }
  },
  'auto-commit in a loop': async (client, work) => {
    for await (const _ of client.consumer(group)) await work()
  },
  'batch.commit': async (client, work) => {
    for await (const batch of client.consumer(manual).batches()) {
      await work()
      await batch.commit()
    }
  },
  'record.commit after the body': async (client, work) => {
    for await (const record of client.consumer(manual))
      void client
        .snapshot()
        .then(work)
        .then(() => record.commit())
  },
  'consumer.commit with an offset': async (client, work) => {
    const consumer = client.consumer(manual)
    for await (const { topic, partition, offset } of consumer) {
      await work()
      await consumer.commit({ topic, partition, offset: offset + 1 })
    }
  },
} satisfies Record<string, Worker>

/** These travel on the main connection, so only a write that has not been sent yet can be overtaken. */
const transactions = {
  'tx.ack': (client, work) =>
    client
      .queue(queue)
      .run(async record => (await work(), client.transaction(tx => tx.ack(record)))),
  'tx.commit': (client, work) =>
    client
      .consumer(manual)
      .run(async record => (await work(), client.transaction(tx => tx.commit(record)))),
} satisfies Record<string, Worker>

const workers = { ...handlers, ...loops, ...transactions }
type WorkerName = keyof typeof workers
const namesOf = (some: Partial<typeof workers>) => Object.keys(some) as WorkerName[]

const value = 'x'
const put = (client: Client) => (tx: Transaction) => tx.put(client.table('t'), 'k', value)
const writes = {
  send: client => client.producer().send('out', { value }),
  'a send that lingers': client => client.producer({ lingerMs: 100_000 }).send('out', { value }),
  'a send with a signal': client =>
    client.producer().send('out', { value }, { signal: new AbortController().signal }),
  'a send with an idempotency key': client =>
    client.producer().send('out', { value }, { idempotencyKey: 'a' }),
  enqueue: client => client.producer().enqueue('out', { value }).acked,
  sendBatch: client => client.producer().sendBatch([{ topic: 'out', value }]),
  'an atomic batch': client =>
    client.producer().sendBatch([{ topic: 'out', value }], { atomic: true }),
  'table.put': client => client.table('t').put('k', value),
  'table.update': client => client.table('t').update('k', () => value),
  'a transaction': client =>
    client.transaction(tx => tx.get(client.table('t'), 'k').then(() => put(client)(tx))),
  'jobs.add': client => client.jobs('next').add(value),
  'jobs.add with an id': client => client.jobs('next').add(value, { id: 'a' }),
  'stream.append': client => client.stream('s').append(value),
} satisfies Record<string, (client: Client) => Promise<unknown>>

interface Scene {
  readonly simulation: Simulation
  readonly process: ClientProcess
  readonly client: Client
  readonly peer: Client
  /** Begins a slow upload, and resolves when it is stored. */
  readonly upload: (deliveryTimeoutMs?: number) => Promise<unknown>
  /** Resolves with the time at which the peer sees the input record finished. */
  readonly finished: () => Promise<number>
}

function withScene(name: WorkerName, run: (scene: Scene) => Promise<void>): Promise<void> {
  return simulate(1, {}, async simulation => {
    const peer = await simulation.spawn().connect()
    await peer.admin().createTable('t')
    await peer.stream('s').create()
    if (name.startsWith('a job')) await peer.jobs('in').add(0, name === 'a job' ? {} : { id: 'a' })
    else {
      await peer.admin().createTopic('in', { partitions: 1 })
      await peer.producer().send('in', { value })
    }
    const process = simulation.spawn()
    process.network.uploadRate = uploadRate
    const client = await process.connect()
    const isFinished = async (): Promise<boolean> => {
      const groupId = name.startsWith('a job') ? 'in.workers' : 'g'
      const isQueue = /queue|\.ack|reject|job/.test(name)
      const { partitions } = await (isQueue
        ? peer.admin().describeShareGroup(groupId)
        : peer.admin().describeGroup(groupId))
      return partitions.length > 0 && partitions.every(({ lag }) => lag === 0)
    }
    const finished = async (): Promise<number> => {
      const deadline = simulation.now + 300_000
      await simulation.sleep(1000)
      while (!(await isFinished())) {
        expect(simulation.now, 'the record is finished').toBeLessThan(deadline)
        await simulation.sleep(250)
      }
      return simulation.now
    }
    const upload = (deliveryTimeoutMs?: number): Promise<unknown> =>
      client.producer({ deliveryTimeoutMs }).send('bulk', { value: large })
    await run({ simulation, process, client, peer, upload, finished })
  })
}

function removeAsyncContext(): void {
  const flag = vi.spyOn(platform, 'hasAsyncContext', 'get').mockReturnValue(false)
  const scope = vi.spyOn(platform, 'runningHandlerScope').mockReturnValue(undefined)
  onTestFinished(() => (flag.mockRestore(), scope.mockRestore()))
}

describe.each(['Node', 'a browser'])('in %s', runtime => {
  it.each(namesOf(workers))('%s waits for a send, and keeps its lock meanwhile', name => {
    if (runtime !== 'Node') removeAsyncContext()
    return withScene(name, async ({ client, finished, simulation, upload }) => {
      const storedAt: number[] = []
      let runs = 0
      void workers[name](client, () => {
        runs++
        void upload().then(() => storedAt.push(simulation.now))
      })
      await finished()
      expect([runs, storedAt.length]).toEqual([1, 1])
    })
  })
})

describe.each(['queue.run', 'auto-commit'] as const)('%s', name => {
  it.each(Object.entries(writes))('waits for %s', (_, write) =>
    withScene(name, async ({ client, finished, process, simulation, upload }) => {
      let isStored = false
      void workers[name](client, () =>
        process.sleep(3000).then(() => {
          void write(client).then(() => (isStored = true))
        }),
      )
      await simulation.sleep(2000)
      const uploaded = upload().then(() => simulation.now)
      const finishedAt = await finished()
      expect(isStored).toBe(true)
      expect(finishedAt - (await uploaded), 'the delay after the upload').toBeLessThan(2000)
    }),
  )
})

it.each(namesOf(handlers))(
  '%s overtakes a write that began elsewhere while its handler ran',
  name =>
    withScene(name, async ({ client, finished, process, simulation, upload }) => {
      void workers[name](client, () => process.sleep(3000))
      await simulation.sleep(2000)
      void upload()
      const startedAt = simulation.now
      expect((await finished()) - startedAt).toBeLessThan(10_000)
    }),
)

it.each(['record.ack in a loop', 'auto-commit in a loop', 'batch.commit'] as const)(
  '%s overtakes a write that began before the delivery',
  name =>
    withScene(name, async ({ client, finished, peer, simulation, upload }) => {
      let runs = 0
      void workers[name](client, () => runs++)
      await finished()
      await simulation.sleep(1000)
      void upload()
      const startedAt = simulation.now
      await peer.producer().send('in', { value })
      expect((await finished()) - startedAt).toBeLessThan(10_000)
      expect(runs).toBe(2)
    }),
)

it.each([
  'queue.run',
  'a job with an id',
  'record.ack in a loop',
  'auto-commit',
  'auto-commit in a loop',
] as const)('with %s, the record runs again if its write times out', name =>
  withScene(name, async ({ client, finished, process, upload }) => {
    let runs = 0
    void workers[name](client, () => {
      if (++runs === 1) upload(20_000).catch(() => {})
    })
    await finished()
    expect(runs).toBe(2)
    expect(process.warnings.join()).toMatch(/in\[0\] 0 .*(will be retried|delivered again)/)
  }),
)

it.each(['queue.run', 'auto-commit'] as const)(
  'with %s, a rejected write does not repeat the record',
  name =>
    withScene(name, async ({ client, finished }) => {
      const errors: unknown[] = []
      void workers[name](client, () => {
        client
          .table('missing')
          .put('k', value)
          .catch((error: unknown) => errors.push(error))
      })
      await finished()
      expect(errors).toMatchObject([{ code: 'UNKNOWN_TOPIC' }])
    }),
)

it.each(['queue.run', 'auto-commit'] as const)(
  'with %s, a close that interrupts the write leaves the record',
  name =>
    withScene(name, async ({ client, peer, simulation, upload }) => {
      void workers[name](client, () => void upload().catch(() => {}))
      await simulation.sleep(2000)
      await client.close({ timeoutMs: 5000 })
      let runs = 0
      void workers[name](peer, () => runs++)
      await simulation.until('another worker gets the record', 100_000, () => runs === 1)
    }),
)

it.each([true, false])('a revocation waits for the write, with autoCommit: %s', autoCommit =>
  withScene('auto-commit', async ({ client, peer, simulation, upload }) => {
    await peer.admin().createTopic('wide', { partitions: 2 })
    for (const partition of [0, 1]) await peer.producer().send('wide', { value }, { partition })
    const options = { ...group, topics: 'wide', autoCommit, autoCommitIntervalMs: 600_000 }
    let uploads = 0
    void client.consumer(options).run(record => {
      void upload(600_000).then(() => uploads++)
      if (!autoCommit) void record.commit()
    })
    await simulation.sleep(2000)
    const successor = peer.consumer(options)
    let repeats = 0
    void successor.run(() => repeats++)
    await simulation.until('the partition moves', 200_000, () => successor.assignment.length > 0)
    expect(uploads).toBeGreaterThan(0)
    await simulation.sleep(2000)
    expect(repeats).toBe(0)
  }),
)

it('the commit of a revocation waits for a write of its listener', () =>
  withScene('auto-commit', async ({ client, peer, simulation, upload }) => {
    await peer.admin().createTopic('wide', { partitions: 2 })
    const options = { ...group, topics: 'wide' }
    const consumer = client.consumer(options)
    let isStored = false
    consumer.on('revoked', () => void upload().then(() => (isStored = true)))
    void consumer.run(() => {})
    await simulation.sleep(2000)
    const successor = peer.consumer(options)
    void successor.run(() => {})
    await simulation.until('the partition moves', 200_000, () => successor.assignment.length > 0)
    expect(isStored).toBe(true)
  }))

it('a commit that is still queued after a close waits for its write', () =>
  withScene('auto-commit', async ({ client, peer, simulation, upload }) => {
    const consumer = client.consumer({ ...group, groupInstanceId: 'static' })
    void consumer.run(() => void upload(600_000))
    await simulation.sleep(10_000)
    await peer.producer().send('in', { value })
    await simulation.sleep(10_000)
    await consumer.close({ timeoutMs: 1000 })
    // Only the first record's write has been stored by then.
    await simulation.sleep(70_000)
    expect((await peer.admin().describeGroup('g')).partitions[0]?.lag).toBe(1)
  }))

it("an ack that a transaction's function awaits does not wait for that transaction", () =>
  withScene('queue.run', async ({ client, finished, simulation }) => {
    void client.queue(queue).run(record => client.transaction(() => record.ack()))
    const startedAt = simulation.now
    expect((await finished()) - startedAt).toBeLessThan(3000)
  }))
