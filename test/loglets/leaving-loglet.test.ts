// Calls that are in flight on a loglet while the log adopts a chain without it, which closes the loglet.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Loglet, lsn } from '../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { ports } from '../support/loglets/fixture.ts'
import { until } from '../support/until.ts'

const entry = [Uint8Array.of(1)]

/** Two clients of a log with two entries. */
async function twoClients() {
  const memory = new MemoryLogletProvider()
  let pausing: { method: keyof Loglet; resumed: Promise<void> } | undefined
  const pausable = (loglet: Loglet): Loglet =>
    new Proxy(loglet, {
      get: (target, key) => {
        const value: unknown = Reflect.get(target, key, target)
        if (typeof value !== 'function') return value
        if (key !== pausing?.method) return value.bind(target) as unknown
        const { resumed } = pausing
        pausing = undefined
        return (...args: unknown[]) => resumed.then(() => value.apply(target, args) as unknown)
      },
    })
  const registry = new LogletRegistry([
    {
      kind: 'shared',
      scope: 'cluster',
      volatile: false,
      validate: () => {},
      create: async (id, params) => pausable(await memory.create(id, params)),
      open: async (id, params) => pausable(await memory.open(id, params)),
      remove: id => memory.remove(id),
    },
  ])
  const options = { ...ports, registry, metaStore: new MemoryMetaStore(), initialSpec: 'shared' }
  const [log, other] = [await VirtualLog.open(options), await VirtualLog.open(options)]
  onTestFinished(async () => void (await Promise.all([log.close(), other.close()])))
  await log.append(entry)
  await log.append(entry)
  /** Pauses `call` at a method of the loglet, until `log` has adopted the chain that results from `change`. */
  async function race<T>(
    method: keyof Loglet,
    call: () => Promise<T>,
    change: (other: VirtualLog) => Promise<unknown>,
  ): Promise<T> {
    let resume = (): void => {}
    pausing = { method, resumed: new Promise(resolve => (resume = resolve)) }
    const result = call()
    await until(() => pausing === undefined)
    await change(other)
    await log.refresh()
    resume()
    return result
  }
  return { log, race }
}

async function drop(other: VirtualLog): Promise<void> {
  await other.reconfigure(0, 'shared', 'operator')
  await other.prefixTrim(lsn(2))
  await other.truncate()
}

async function move(other: VirtualLog): Promise<void> {
  await other.reconfigure(0, 'shared', 'operator')
  await other.modify(0, 'shared')
}

describe.each([
  { name: 'dropped', change: drop, start: 2, first: { gap: 'trimmed' } },
  { name: 'moved', change: move, start: 0, first: { kind: 'entry' } },
])('when another client has sealed and $name the segment', ({ change, start, first }) => {
  it('an append fails as sealed, and its retry succeeds', async () => {
    const { log, race } = await twoClients()
    await expect(race('append', () => log.append(entry), change)).rejects.toMatchObject({
      outcome: 'refused',
      cause: { code: 'LOGLET_SEALED' },
    })
    await log.waitWritable(0)
    expect(await log.append(entry)).toEqual({ lsn: 2, segmentIndex: 1 })
  })

  it('a reconfiguration loses the race', async () => {
    const { log, race } = await twoClients()
    const result = await race('seal', () => log.reconfigure(0, 'shared', 'operator'), change)
    expect(result).toMatchObject({ installed: false, opened: { index: 1 } })
    expect(await log.pendingSpecs()).toEqual([])
  })

  it('a trim succeeds', async () => {
    const { log, race } = await twoClients()
    expect(await race('prefixTrim', () => log.prefixTrim(lsn(1)), change)).toBe(Math.max(1, start))
  })

  it('the trim point is read from the new chain', async () => {
    const { log, race } = await twoClients()
    await race('prefixTrim', () => log.refreshTrimPoint(), change)
    expect(log.trimPoint).toBe(start)
  })

  it('a tail check continues on the next segment', async () => {
    const { log, race } = await twoClients()
    expect(await race('checkTail', () => log.checkTail(), change)).toBe(2)
  })

  it('a read uses the new chain', async () => {
    const { log, race } = await twoClients()
    expect(await race('readNext', () => log.readNext(lsn(0), lsn(1), 1), change)).toMatchObject([
      first,
    ])
  })
})

it('a trim continues into a segment that was moved after it began', async () => {
  const { log, race } = await twoClients()
  await log.reconfigure(0, 'shared', 'operator')
  await log.append(entry)
  await log.reconfigure(1, 'shared', 'operator')
  const trim = () => log.prefixTrim(lsn(3))
  expect(await race('prefixTrim', trim, () => log.modify(1, 'shared'))).toBe(3)
})
