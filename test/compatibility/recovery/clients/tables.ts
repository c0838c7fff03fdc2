// Clients that hold on to what they know of a table: its rows, a revision, a lease or a lock.

import assert from 'node:assert/strict'
import type { Client, Lease, LogloomError } from '../../../../client/index.ts'
import {
  checkError,
  collect,
  createLatch,
  createTable,
  createTopic,
  knowsHistory,
  missesReuse,
  numbered,
  readTable,
  settle,
  waitFor,
} from '../oracle/checks.ts'
import {
  bypassProxies,
  connectClient,
  inScenarios,
  type ScenarioContext,
} from '../oracle/scenarios.ts'
import type { ClientContext, RecoveryClient, RunningClient } from '../types.ts'

/** Calls `onRows` with the values of each state, until the client is closed. */
export type Watch = (
  context: ClientContext,
  onRows: (values: readonly unknown[]) => void,
) => Promise<void>

/** Reads the row `key`, awaits `pause`, and appends `+` to the value on the condition that it has not changed. */
export type Update = (context: ClientContext, pause: () => Promise<void>) => Promise<unknown>

/** It outlasts each event. */
const ttlMs = 600_000

const watch: Watch = async (context, onRows) => {
  for await (const { rows } of (await connectClient(context)).table(context.name).watch()) {
    onRows([...rows.values()].map(row => row.value))
  }
}

const compareAndSet: Update = async (context, pause) => {
  const table = (await connectClient(context)).table(context.name)
  const row = await table.get('key')
  await pause()
  await table.put('key', `${row?.value}+`, { ifRevision: row?.revision ?? null })
}

/** The write starts only once the client has reconnected, and uses another handle. */
function setAfterReconnect(isInTransaction: boolean): Update {
  return async (context, pause) => {
    const client = await connectClient(context)
    const row = await client.table(context.name).get('key')
    await pause()
    const table = client.table(context.name)
    await table.get('another key')
    const args = ['key', `${row?.value}+`, { ifRevision: row?.revision ?? null }] as const
    await (isInTransaction ? client.transaction(tx => tx.put(table, ...args)) : table.put(...args))
  }
}

const openTransaction: Update = async (context, pause) => {
  const client = await connectClient(context)
  const table = client.table(context.name)
  await client.transaction(async tx => {
    const row = await tx.get(table, 'key')
    await collect(tx.list(table))
    await pause()
    tx.put(table, 'key', `${row?.value}+`)
  })
}

export const tableClients: readonly RecoveryClient[] = [
  ...watchClients({ name: 'watch', kind: 'SDK', covers: ['Table.watch'] }, watch),
  ...updateClients({ name: 'compare-and-set', kind: 'SDK', covers: ['Table.get'] }, compareAndSet),
  ...updateClients({ name: 'late-set', kind: 'SDK' }, setAfterReconnect(false)),
  ...updateClients({ name: 'late-transaction', kind: 'SDK' }, setAfterReconnect(true)),
  ...updateClients(
    { name: 'open-transaction', kind: 'SDK', covers: ['Transaction.get.list'] },
    openTransaction,
  ),
  ...inScenarios(
    {
      name: 'lock',
      kind: 'SDK',
      covers: ['Table.lock.tryLock', 'Transaction.require'],
      start: startLock,
    },
    ['ahead', 'overtaken', 'new-overtaken'],
  ),
  ...inScenarios(
    {
      name: 'lease',
      kind: 'SDK',
      covers: ['leases', 'Client.lease', 'Lease.end'],
      start: startLease,
    },
    ['ahead', 'new-overtaken'],
  ),
]

async function putRows(
  { inspector, name }: ClientContext,
  values: readonly string[],
  key?: string,
): Promise<void> {
  const client = await inspector()
  await createTable(client, name)
  const table = client.table(name)
  await Promise.all(values.map(value => table.put(key ?? value, value)))
}

/** A watch must arrive at the rows that the table has now. */
export function watchClients(
  client: Omit<RecoveryClient, 'start'>,
  run: Watch,
): readonly RecoveryClient[] {
  const start = async (context: ScenarioContext): Promise<RunningClient> => {
    let rows: readonly unknown[] = []
    let failure: LogloomError | undefined
    const putAndWait = async (values: readonly string[]): Promise<void> => {
      await putRows(context, values)
      await waitFor(
        () => failure !== undefined || rows.includes(values.at(-1)),
        () => `it has ${rows.join()}`,
      )
    }
    await putRows(context, [])
    const onRows = (values: readonly unknown[]): void => {
      rows = values
    }
    void settle(run(context, onRows)).then(error => {
      failure = error
    })
    await putAndWait(['before'])
    return {
      advance: () => putAndWait(numbered('at-risk', 3)),
      overtake: () => putRows(context, numbered('other', 6)),
      resume: async () => {
        await putAndWait(numbered('after', missesReuse(context) ? 6 : 1))
        if (failure !== undefined) return checkError(context, failure)
        const stored = await readTable(await context.inspector(), context.name)
        if (rows.map(String).sort().join() === stored.join()) return
        assert(missesReuse(context), `it has ${rows.join()}, but the table has ${stored.join()}`)
        context.observe('skips')
      },
    }
  }
  return inScenarios({ ...client, start }, ['ahead', 'overtaken', 'new-overtaken'])
}

/** A conditional write must not overwrite another value that has reached the same revision. */
export function updateClients(
  client: Omit<RecoveryClient, 'start'>,
  update: Update,
): readonly RecoveryClient[] {
  const start = async (context: ScenarioContext): Promise<RunningClient> => {
    const { name, inspector, keepsStart, isOvertaken } = context
    const [hasRead, mayWrite] = [createLatch(), createLatch()]
    const get = async (): Promise<unknown> =>
      (await (await inspector()).table(name).get('key'))?.value
    let result: Promise<LogloomError | undefined>
    await putRows(context, ['before'], 'key')
    return {
      advance: async () => {
        await putRows(context, ['at-risk'], 'key')
        const updating = update(context, () => {
          hasRead.open()
          return mayWrite.opened
        })
        result = settle(updating)
        await Promise.race([hasRead.opened, updating])
      },
      overtake: async () => {
        for (const value of numbered('other', keepsStart ? 1 : 2))
          await putRows(context, [value], 'key')
      },
      resume: async () => {
        await putRows(context, [])
        const previous = String(await get())
        mayWrite.open()
        const [error, stored] = [await result, String(await get())]
        if (error === undefined) {
          if (stored === `${previous}+`) return
          // An ETag is a plain revision.
          const isUnprotected = !knowsHistory(context) && context.event.offsets === 'reused'
          assert(isUnprotected, `the conditional write replaced ${previous} with ${stored}`)
          return context.observe('stale writes')
        }
        assert(
          stored === previous || error.code === 'OUTCOME_UNKNOWN',
          `it got ${error.code}, but wrote`,
        )
        if (error.code !== 'CONFLICT' || previous === 'at-risk') checkError(context, error)
        else if (!isOvertaken) context.observe(error.code)
      },
    }
  }
  return inScenarios({ ...client, start }, ['ahead', 'overtaken', 'new-overtaken'])
}

interface Holder {
  readonly token: number
  readonly signal: AbortSignal
  /** Commits a transaction that requires the lock. */
  readonly write: () => Promise<unknown>
  readonly release: () => Promise<LogloomError | undefined>
}

/** Resolves with undefined if another client holds the lock. */
async function acquire(client: Client, name: string): Promise<Holder | undefined> {
  await createTable(client, name)
  const done = createLatch()
  return new Promise((resolve, reject) => {
    const holding: Promise<unknown> = client.table(name).tryLock(
      'key',
      lock => {
        const write = (): Promise<unknown> =>
          client.transaction(tx => {
            tx.require(lock)
            tx.send(`${name}.out`, { value: lock.token })
          })
        const release = (): Promise<LogloomError | undefined> => {
          done.open()
          return settle(holding)
        }
        resolve({ token: lock.token, signal: lock.signal, write, release })
        return done.opened
      },
      { ttlMs },
    )
    holding.then(() => resolve(undefined), reject)
  })
}

/** A lock never has two holders that can commit, and a holder learns that it has lost it. */
async function startLock(context: ScenarioContext): Promise<RunningClient> {
  const { name, event } = context
  const client = await connectClient(context)
  await createTable(client, name)
  let holder: Holder | undefined
  let rival: Holder | undefined
  return {
    advance: async () => {
      holder = await acquire(client, name)
      await holder?.write()
    },
    overtake: async () => {
      rival = await acquire(await connectClient(bypassProxies(context)), name)
    },
    resume: async () => {
      assert(holder !== undefined)
      const { signal, token } = holder
      await createTopic(await context.inspector(), `${name}.out`)
      const error = await settle(holder.write())
      if (error === undefined) {
        if (rival !== undefined && missesReuse(context)) return context.observe('stale writes')
        assert(rival === undefined, 'it committed while another client held the lock')
        assert(['nothing', 'records'].includes(event.loses), 'it committed with a lost lock')
      } else {
        checkError(context, error)
        if (knowsHistory(context))
          await waitFor(
            () => signal.aborted,
            () => 'the signal of the lost lock did not abort',
          )
      }
      const releaseError = await holder.release()
      if (releaseError !== undefined) checkError(context, releaseError)
      const rivalError = rival && ((await settle(rival.write())) ?? (await rival.release()))
      if (rivalError !== undefined && missesReuse(context)) return context.observe('stale writes')
      assert(
        rivalError === undefined,
        `its release ended the lock of another client: ${rivalError?.message}`,
      )
      await createTable(client, name)
      const next = await client.table(name).lock('key', lock => lock.token, { ttlMs })
      assert(
        event.offsets === 'reused' || (rival?.token ?? next) > token,
        'the fencing token did not rise',
      )
    },
  }
}

/** A lease either keeps all its rows, or aborts. Ending it does not affect the lease of another client. */
async function startLease(context: ScenarioContext): Promise<RunningClient> {
  const { name, inspector } = context
  const register = async (owner: Client, value: string): Promise<Lease> => {
    await createTable(owner, name)
    const granted = await owner.lease({ ttlMs })
    await owner.table(name).put(value, value, { lease: granted })
    return granted
  }
  const client = await connectClient(context)
  const lease = await register(client, 'before')
  const rows = ['before']
  return {
    advance: async () => {
      await client.table(name).put('at-risk', 'at-risk', { lease })
      rows.push('at-risk')
    },
    overtake: async () => register(await connectClient(bypassProxies(context)), 'other'),
    resume: async () => {
      await register(client, 'after')
      const stored = await readTable(await inspector(), name)
      if (knowsHistory(context) && rows.some(row => !stored.includes(row))) {
        await waitFor(
          () => lease.signal.aborted,
          () => 'the lease has lost a row, but its signal did not abort',
        )
      }
      if (lease.signal.aborted) checkError(context, lease.signal.reason as LogloomError)
      await lease.end()
      const expected = context.isOvertaken ? 'after,other' : 'after'
      let left = ''
      const hasEnded = async (): Promise<boolean> => {
        left = (await readTable(await inspector(), name)).join()
        return left === expected
      }
      await waitFor(hasEnded, () => `after the end of the lease, the table has ${left}`)
    },
  }
}
