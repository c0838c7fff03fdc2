// A log server with several log directories.

import { expect, it, onTestFinished } from 'vitest'
import { LogDirsProvider } from '../../../loglets/file/log-dirs-provider.ts'
import { replaceFile } from '../../../loglets/metastore/atomic-file.ts'
import { repairVerbs } from '../../../loglets/native/backfill/repair-messages.ts'
import { LogServer } from '../../../loglets/native/log-server.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { readRemoved, removedFileName } from '../../../loglets/native/removed-replicas.ts'
import { ReplicaDirs } from '../../../loglets/native/replica-dirs.ts'
import type { Message } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { until } from '../../support/until.ts'
import { logDirsOn, SizedDisk } from '../file/sized-disk.ts'
import { LocalNet } from './local-net.ts'

const placement = 'n1@first;n1@disk'

async function startServer(
  data: SimDisk,
  disks: Readonly<Record<string, SimDisk | undefined>>,
  lostIds: readonly string[] = [],
) {
  const logDirs = await logDirsOn(data, disks)
  logDirs.lostIds = new Set(lostIds)
  const dirs = await ReplicaDirs.open(new LogDirsProvider({ dirs: logDirs, clock: nodeClock }))
  const net = new LocalNet().endpoint('n1')
  const storage = { disk: data, store: 'disk', root: 'loglets', files: dirs.dataFiles, dirs }
  const errors: string[] = []
  const onCompactionError = ({ message }: Error): void => void errors.push(message)
  const server = new LogServer({ onCompactionError, net, clock: nodeClock, ...storage })
  onTestFinished(() => server.close())
  const call = (verb: string, id: string, fields: Message = {}): Promise<Message> =>
    net.call(
      'n1',
      verb,
      { id, store: 'disk', placement, options: {}, ...fields },
      { timeoutMs: 9000 },
    )
  const store = (id: string, at: number): Promise<Message> =>
    call(verbs.store, id, { incarnation: 'first', at, entries: [[new Uint8Array(100)]] })
  const poll = (fields: Message): Promise<Message> =>
    call(repairVerbs.inventory, '', { version: 1, ...fields })
  return { server, dirs, call, store, poll, errors }
}

/** A stopped server with one entry in each of the replicas `1-x.0` on disk a and `1-x.1` on disk b. */
async function withReplicas() {
  const [data, a, b] = [new SimDisk(), new SizedDisk(), new SizedDisk()]
  const { server, call, store } = await startServer(data, { a, b })
  for (const id of ['1-x.0', '1-x.1']) {
    await call(verbs.create, id)
    await store(id, 0)
  }
  await server.close()
  return { data, a, b }
}

it('spreads the stripes of a segment, and finds them after a power failure', async () => {
  const { data, a, b } = await withReplicas()
  expect([await a.list('loglets'), await b.list('loglets')]).toEqual([['1-x.0'], ['1-x.1']])
  for (const disk of [data, a, b]) disk.crash(() => 'none')
  const { call, dirs } = await startServer(data, { b, a })
  for (const id of ['1-x.0', '1-x.1']) expect(await call(verbs.tail, id)).toMatchObject({ tail: 1 })
  expect(dirs.lost()).toEqual([])
})

it.each([
  ['offline', { b: undefined }, [], 'LOGLET_UNAVAILABLE'],
  ['declared lost', {}, ['b'], 'UNKNOWN_LOGLET'],
])('never recreates a replica whose directory is %s', async (_, others, lostIds, code) => {
  const { data, a } = await withReplicas()
  const { call, dirs } = await startServer(data, { a, ...others }, lostIds)
  for (const verb of [verbs.tail, verbs.seal, verbs.create])
    await expect(call(verb, '1-x.1')).rejects.toMatchObject({ code })
  expect(dirs.lost()).toEqual(['1-x.1'])
  expect(await call(verbs.seal, '1-x.0')).toMatchObject({ tail: 1, sealed: true })
  await call(verbs.create, '2-y')
  expect(await a.list('loglets')).toEqual(['1-x.0', '2-y'])
})

it('deletes the files of a replica that was removed while its directory was offline', async () => {
  const { data, a, b } = await withReplicas()
  const { server, call, dirs } = await startServer(data, { a, b: undefined })
  for (const id of ['1-x.0', '1-x.1']) await call(verbs.remove, id)
  expect([dirs.lost(), await a.list('loglets')]).toEqual([[], []])
  await server.close()
  await startServer(data, { a, b })
  expect(await b.list('loglets')).toEqual([])
})

it.each([
  [1, ['1-x.0', '1-x.1']],
  [2, []],
])(
  'compacts tombstones for a chain from index %i, and still honors them',
  async (firstIndex, ids) => {
    const { data, a, b } = await withReplicas()
    const earlier = await startServer(data, { a, b: undefined })
    await earlier.call(verbs.remove, '1-x.0')
    await earlier.poll({})
    await earlier.server.close()
    expect(await data.exists(removedFileName)).toBe(false)

    const { server, call, poll } = await startServer(data, { a, b: undefined })
    await call(verbs.remove, '1-x.1')
    await poll({ firstIndex })
    await until(async () => (await data.list('loglets')).length === 0)
    await server.close()
    data.crash(() => 'none')
    expect(await readRemoved(data)).toEqual({ firstIndex, ids: new Set(ids) })

    const restarted = await startServer(data, { a, b })
    expect(await b.list('loglets')).toEqual([])
    for (const verb of [verbs.create, verbs.seal]) {
      await expect(restarted.call(verb, '1-x.1')).rejects.toMatchObject({ code: 'UNKNOWN_LOGLET' })
    }
    await restarted.call(verbs.remove, '1-x.0')
    await restarted.call(verbs.create, `${firstIndex}-y`)
    expect(await data.list('loglets')).toEqual([`${firstIndex}-y`])
  },
)

it.each(['{"form', 'null', '{"format":1,"firstIndex":9,"ids":[],"crc":1}'])(
  'reports and replaces the corrupt list of tombstones %s',
  async text => {
    const data = new SimDisk()
    await replaceFile(data, '.', removedFileName, [Buffer.from(text)])
    const { call, errors, poll } = await startServer(data, { a: new SizedDisk() })
    await call(verbs.create, '2-y')
    await poll({ firstIndex: 2 })
    expect(await until(() => errors[0])).toContain('corrupt')
    expect(await readRemoved(data)).toEqual({ firstIndex: 2, ids: new Set() })
  },
)

it('seals a replica on a full disk if another has space, and reports a full disk otherwise', async () => {
  const { data, a, b } = await withReplicas()
  const { server, call, store } = await startServer(data, { a, b })
  a.faults.spaceLeft = 0
  expect(await store('1-x.0', 1)).toMatchObject({ status: 'sealed', tail: 1, sealed: true })
  expect(server.isFull).toBe(false)
  for (const id of ['2-y.0', '2-y.1']) await call(verbs.create, id)
  expect(await b.list('loglets')).toEqual(['1-x.1', '2-y.0', '2-y.1'])
  b.faults.spaceLeft = 0
  expect(await store('2-y.0', 0)).toMatchObject({ status: 'full', sealed: false })
  expect(server.isFull).toBe(true)
})

it('creates a replica elsewhere if the chosen disk has just filled up', async () => {
  const [a, b] = [new SizedDisk(), new SizedDisk()]
  const { call } = await startServer(new SimDisk(), { a, b })
  a.faults.spaceLeft = 0
  await call(verbs.create, '1-x')
  expect([await a.list('loglets'), await b.list('loglets')]).toEqual([[], ['1-x']])
})
