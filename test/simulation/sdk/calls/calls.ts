// The public calls that wait or run a function. Those of producers and readers are in the network model.
//
// Each workload counts to `steps`: in the row `n` of the table `t`, or by itself if it writes nothing.

import type { Client, Lock, Table, Transaction } from '../../../../client/index.ts'
import { hasCode } from '../../../../wire/errors.ts'

export const steps = 4

export interface CallContext {
  readonly client: Client
  readonly table: Table<number>
  /** A client in another process, which only outages affect. */
  readonly peer: Client
  /** Takes a random time of up to 500 ms. */
  readonly pause: () => Promise<void>
  /** Counts an acknowledged step. @returns whether it was the last one */
  readonly step: () => boolean
}

type Workload = (context: CallContext) => Promise<unknown>

const input = { topics: 'in', autoOffsetReset: 'earliest' } as const
const group = { ...input, groupId: 'g', autoCommit: false }

/** Each step increments the row exactly once. */
export const writingCalls = {
  'tx.get': repeat(context => increment(context)),
  'tx.list': repeat(({ client, pause, table }) =>
    client.transaction(async tx => {
      let sum = 0
      for await (const { value } of tx.list(table)) sum += value
      await pause()
      tx.put(table, 'n', sum + 1)
    }),
  ),
  'tx.send': repeat(context => increment(context, tx => tx.send('out', { value: '' }))),
  'tx.add': repeat(context => increment(context, tx => tx.add(context.client.jobs('added'), 1))),
  'table.update': repeat(({ pause, table }) =>
    table.update('n', (n = 0) => pause().then(() => n + 1)),
  ),
  'tx.require': repeat(async context => {
    const progress = { isDone: false }
    while (!progress.isDone) {
      await withLock(context, 'lock', async lock => {
        await increment(context, tx => tx.require(lock))
        progress.isDone = true
      })
    }
  }),
  'tx.commit in consumer.run': context => {
    const consumer = context.client.consumer(group)
    return consumer.run(async record => {
      await context.pause()
      await increment(context, tx => tx.commit(record))
      if (context.step()) void consumer.close()
    })
  },
  'tx.commit in consumer.batches': async context => {
    for await (const batch of context.client.consumer(group).batches({ maxRecords: 1 })) {
      await context.pause()
      await increment(context, tx => tx.commit(batch))
      if (context.step()) return
    }
  },
  'tx.ack in queue.run': context => {
    const queue = context.client.queue({ ...input, group: 'q' })
    return queue.run(async record => {
      await increment(context, tx => tx.ack(record))
      if (context.step()) void queue.close()
    })
  },
} satisfies Record<string, Workload>

export const otherCalls = {
  'a read-only transaction': repeat(({ client, pause, table }) =>
    client.transaction(tx => tx.get(table, 'n').then(pause)),
  ),
  'table.lock': repeat(context => withLock(context, 'lock', context.pause)),
  'table.tryLock': repeat(context => withLock(context, 'tryLock', context.pause)),
  'client.lease': repeat(async ({ client }) => (await client.lease()).signal.throwIfAborted()),
  'table.watch': async ({ pause, peer, step, table }) => {
    for await (const _ of table.watch()) {
      if (step()) return
      void pause().then(() => peer.table('t').put('other', '0'))
    }
  },
  'consumer.join': repeat(async ({ client }) => {
    const consumer = client.consumer(group)
    await consumer.join()
    await consumer.close()
  }),
  'record.commit': async ({ client, pause, step }) => {
    for await (const record of client.consumer(group)) {
      await pause()
      await record.commit()
      if (step()) return
    }
  },
  'jobs.result': context => {
    const jobs = context.client.jobs('mail')
    void context.peer.jobs('mail').work(context.pause)
    let added = 0
    return repeat(async () => {
      const id = String(added++)
      await jobs.add(1, { id })
      await jobs.result(id)
    })(context)
  },
  'stream.append': repeat(({ client }) => client.stream('s').append('x')),
  'stream.read': async ({ client, pause, peer, step }) => {
    const append = (): Promise<unknown> => pause().then(() => peer.stream('s').append('x'))
    void append()
    for await (const _ of client.stream('s').read()) {
      if (step()) return
      void append()
    }
  },
} satisfies Record<string, Workload>

function repeat(call: Workload): Workload {
  return async context => {
    do {
      await context.pause()
      await call(context)
    } while (!context.step())
  }
}

function increment(
  { client, pause, table }: CallContext,
  extend?: (tx: Transaction) => void,
): Promise<unknown> {
  return client.transaction(async tx => {
    const n = (await tx.get(table, 'n'))?.value ?? 0
    await pause()
    tx.put(table, 'n', n + 1)
    extend?.(tx)
  })
}

/** A lock may be lost once its function has started, but acquiring it must not fail. `tryLock` may time out. */
async function withLock(
  { table }: CallContext,
  method: 'lock' | 'tryLock',
  work: (lock: Lock) => Promise<void>,
): Promise<void> {
  let hasStarted = false
  try {
    await table[method]('lock', lock => ((hasStarted = true), work(lock)))
  } catch (error) {
    if (method === 'tryLock' && !hasStarted && hasCode(error, ['TIMEOUT'])) return
    if (!hasStarted || !hasCode(error, ['LEASE_EXPIRED', 'CONFLICT'])) throw error
  }
}
