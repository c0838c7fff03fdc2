// Areas: broker/applications/tables

import { once } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { leaseState } from '../../../broker/applications/leases/state/lease-machine.ts'
import { tableBatch } from '../../../broker/applications/tables/build-batch.ts'
import { WaitQueues } from '../../../broker/applications/tables/watch/wait-queues.ts'
import type { Lock, LockOptions, Table } from '../../../client/index.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import {
  connectForTest,
  countRequests,
  errorWith,
  numbers,
  range,
  valuesIn,
} from '../../support/client/table/setup.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { JumpingClock } from './jumping-clock.ts'

const { broker, client } = useMemoryBroker()
const ttlMs = 3_600_000
const leaseCount = (): number => broker().broker.machineOf(leaseState).size
const never = (): never => expect.fail('the function must not run')

/** Acquires the lock `k`. `release` returns from its function, and settles like the call. */
function hold(
  table: Table<number>,
  options: LockOptions<number> = { ttlMs },
): Promise<{ lock: Lock; release: () => Promise<void> }> {
  return new Promise((resolve, reject) => {
    const call: Promise<void> = table.lock(
      'k',
      lock => new Promise<void>(done => resolve({ lock, release: () => (done(), call) })),
      options,
    )
    call.catch(reject)
  })
}

describe('a lock', () => {
  it('admits one holder at a time, with rising tokens, and leaves nothing behind', async () => {
    const clients = await Promise.all(range(4).map(() => client()))
    const tables = await Promise.all(clients.map(each => numbers(each)))
    const tokens: number[] = []
    const increment = (table: Table<number>): Promise<number> =>
      table.lock(
        'k',
        async ({ token }) => {
          tokens.push(token)
          const next = ((await table.get('n'))?.value ?? 0) + 1
          await table.put('n', next)
          return next
        },
        { ttlMs },
      )
    const results = await Promise.all([...tables, ...tables].map(increment))
    expect(results.toSorted((a, b) => a - b)).toEqual(range(9).slice(1))
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))
    expect(await tables[0]?.get('k')).toBeUndefined()
    await Promise.all(clients.map(each => each.close()))
    expect(leaseCount()).toBe(0)
  })

  it('takes two requests if it is free, and ends its lease once that has been idle', async () => {
    const clock = new JumpingClock()
    // Real time must not start the watch of a holder.
    const schedule = clock.schedule.bind(clock)
    clock.schedule = (delayMs, run) => schedule(Math.max(delayMs, 60_000), run)
    const table = await numbers(await connectForTest(broker().url, { clock }))
    await table.lock('k', () => {}, { ttlMs })
    const requests = countRequests()
    for (const key of ['k', 'k', 'other']) await table.lock(key, () => {}, { ttlMs })
    expect([requests(), leaseCount()]).toEqual([{ commit: 6 }, 1])
    clock.advance(ttlMs / 3)
    await until(() => leaseCount() === 0)
  })

  it('shares no lease with a lock that is held, or that has another TTL', async () => {
    const table = await numbers(await client())
    await table.lock('a', () => {}, { ttlMs })
    await table.lock('a', () => table.lock('b', () => expect(leaseCount()).toBe(2), { ttlMs }), {
      ttlMs,
    })
    await table.lock('a', () => expect(leaseCount()).toBe(3), { ttlMs: ttlMs / 2 })
  })

  it('cannot fence a transaction after its release, although its lease is still live', async () => {
    const one = await client()
    const table = await numbers(one)
    const released = await table.lock('k', lock => lock, { ttlMs })
    const fenced = (): Promise<unknown> =>
      one.transaction(tx => (tx.require(released), tx.put(table, 'n', 1)))
    await expect(fenced()).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(table.lock('k', fenced, { ttlMs })).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  it('is released if the function throws, and keeps a lease that it was given', async () => {
    const one = await client()
    const [table, lease] = [await numbers(one), await one.lease({ ttlMs })]
    await expect(
      table.lock('k', () => Promise.reject(new Error('mine')), { lease }),
    ).rejects.toThrow('mine')
    expect(await table.tryLock('k', () => 7, { lease })).toEqual({ acquired: true, result: 7 })
  })

  it('stops waiting on a timeout, an abort or the end of its lease', async () => {
    const one = await client()
    const table = await numbers(one)
    const { release } = await hold(await numbers(await client()))
    expect(await table.tryLock('k', never, { ttlMs })).toEqual({ acquired: false })
    const [abort, lease] = [new AbortController(), await one.lease({ ttlMs })]
    const [timed, aborted, leased] = [{ timeoutMs: 20 }, { signal: abort.signal }, { lease }].map(
      options => table.lock('k', never, options).catch((error: unknown) => error),
    )
    expect(await timed).toMatchObject(errorWith('TIMEOUT', 'lock "k" in t'))
    abort.abort('enough')
    expect(await aborted).toBe('enough')
    await lease.end()
    expect(await leased).toMatchObject({ code: 'LEASE_EXPIRED' })
    await release()
  })

  it('fails with CONNECTION_CLOSED if the client closes at any step of waiting', async () => {
    await (await numbers(await client())).put('k', 0)
    for (const iterations of range(16)) {
      const one = await client()
      const waiting = one.table('t').lock('k', never, { ttlMs })
      const failed = expect(waiting).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' })
      for (const _ of range(iterations)) await setImmediate()
      await Promise.all([one.close(), failed])
    }
  })

  it.each(['own', 'given'])(
    'with its %s lease is released if an aborted put takes effect',
    async kind => {
      const proxy = await TcpProxy.start(broker().port)
      onTestFinished(() => proxy.close())
      const remote = await connectForTest(proxy.url, { retryBackoffMaxMs: 5 })
      const [table, direct] = [await numbers(remote), await numbers(await client())]
      const lease = await remote.lease({ ttlMs })
      const abort = new AbortController()
      const { id } = broker().broker.topicByName('t') as { id: number }
      // The put has been applied, and its response has not been sent.
      const stop = broker().broker.onAppend(id, 0, () => {
        stop()
        proxy.cut()
        abort.abort('enough')
      })
      const options = { signal: abort.signal, ...(kind === 'own' ? { ttlMs } : { lease }) }
      await expect(table.lock('k', never, options)).rejects.toBe('enough')
      proxy.restore()
      await until(async () => (await direct.get('k')) === undefined)
      expect([leaseCount(), lease.signal.aborted]).toEqual([1, false])
    },
  )

  it('rejects bad arguments', async () => {
    const one = await client()
    const [table, lease] = [await numbers(one), await one.lease({ ttlMs })]
    for (const call of [
      () => table.lock('k', never, { lease, ttlMs }),
      () => table.lock('k', never, { lease: Promise.resolve(lease) as never }),
      () => table.lock('k', never, { timeoutMs: -1 }),
      () => table.lock('k', {} as never),
      () => table.tryLock('', never),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    await expect(one.table('no').lock('k', never)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(leaseCount()).toBe(1)
  })
})

describe('a contended lock', () => {
  /** Resolves once the broker has queued `count` more watches. */
  function queued(count: number): Promise<unknown> {
    const add = vi.spyOn(WaitQueues.prototype, 'add')
    return until(() => add.mock.calls.length >= count).finally(() => add.mockRestore())
  }

  it.each([
    ['separate clients', 20],
    ['one client', 1],
  ])('takes a constant number of attempts per waiter with %s', async (_, clients) => {
    const tables = await Promise.all(range(clients).map(async () => numbers(await client())))
    const { release } = await hold(await numbers(await client()))
    const propose = vi.spyOn(broker().broker, 'propose')
    onTestFinished(() => propose.mockRestore())
    const waiting = queued(clients)
    const calls = range(20).map(i =>
      (tables[i % clients] as Table<number>).lock('k', () => i, { ttlMs }),
    )
    await waiting
    await release()
    expect(await Promise.all(calls)).toEqual(range(20))
    // Each has a failed put, a successful one and a release. Waking all waiters would add 190.
    expect(propose.mock.calls.filter(([{ type }]) => type === 'publish').length).toBeLessThan(100)
  })

  it('passes over waiters that give up or do not respond', async () => {
    const { release } = await hold(await numbers(await client()))
    const silent = await RawClient.connect(broker().url)
    onTestFinished(() => silent.close())
    await silent.call('watch', { table: 't', key: 'k', queued: true, credit: 1000 })
    const table = await numbers(await client())
    const [abort, first] = [new AbortController(), queued(1)]
    const aborted = table
      .lock('k', never, { signal: abort.signal })
      .catch((error: unknown) => error)
    await first
    const [last, second] = [table.lock('k', () => 'mine', { ttlMs }), queued(1)]
    abort.abort('enough')
    await second
    await release()
    expect([await aborted, await last]).toEqual(['enough', 'mine'])
  })
})

describe('a lost lock', () => {
  it('is released if its row was put again with its lease, unless another call holds it', async () => {
    const one = await client()
    const [table, lease] = [await numbers(one), await one.lease({ ttlMs })]
    const rewritten = await hold(table, { lease, value: 1 })
    await table.put('k', 1, { lease })
    await expect(rewritten.release()).rejects.toMatchObject({ code: 'CONFLICT' })
    const deleted = await hold(table, { lease, value: 1 })
    await table.delete('k')
    const next = await hold(table, { lease, value: 1 })
    await expect(deleted.release()).rejects.toMatchObject({ code: 'CONFLICT' })
    await next.release()
    expect(lease.signal.aborted).toBe(false)
  })

  it('aborts, fences transactions without a retry, and leaves the new row alone', async () => {
    const one = await client()
    const table = await numbers(one)
    const { lock, release } = await hold(table)
    let runs = 0
    const write = (): Promise<unknown> =>
      one.transaction(async tx => {
        tx.require(lock)
        await tx.get(table, 'n')
        tx.send('out', { value: `${++runs}` })
      })
    await write()
    await table.put('k', 5)
    await expect(write()).rejects.toMatchObject({ code: 'CONFLICT' })
    await until(() => lock.signal.aborted)
    await expect(release()).rejects.toMatchObject(errorWith('CONFLICT', 'was lost'))
    expect([runs, await valuesIn(one, 'out'), (await table.get('k'))?.value]).toEqual([2, ['1'], 5])
  })

  it('is reported even if the function returns before the watch has noticed', async () => {
    const table = await numbers(await client())
    const { broker: core } = broker()
    const key = Buffer.from('k')
    const batches = [tableBatch(core.topicByName('t')?.id as number, [{ key }], core.now)]
    const remove = (): void => void core.propose({ type: 'publish', batches, expect: [] })
    const call = table.lock('k', remove, { ttlMs })
    await expect(call).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  it('is noticed right after a pause', async () => {
    const clock = new JumpingClock()
    const { lock, release } = await hold(
      await numbers(await connectForTest(broker().url, { clock })),
    )
    clock.ahead.nowMs += ttlMs
    expect(lock.signal.aborted).toBe(true)
    await expect(release()).rejects.toMatchObject({ code: 'LEASE_EXPIRED' })
  })
})

it('followers see each leader, and a candidate takes over when the leader goes', async () => {
  const states = (await numbers(await client())).watch({ key: 'leader' })
  const nextLeader = (): Promise<number> =>
    until(async () => (await states.next()).value?.rows.get('leader')?.value)
  const nodes = [await client(), await client()]
  let isLed = false
  const lead = ({ signal }: Lock): Promise<unknown> => ((isLed = true), once(signal, 'abort'))
  const terms = nodes.map((node, value) =>
    node
      .table<number>('t', { as: 'json' })
      .lock('leader', lead, { value, ttlMs })
      .catch((error: unknown) => error),
  )
  const first = await nextLeader()
  await until(() => isLed)
  await nodes[first]?.close()
  expect(await terms[first]).toMatchObject({ code: 'LEASE_EXPIRED' })
  expect(await nextLeader()).toBe(1 - first)
})
