// A log server with several log directories.

import { expect, it, onTestFinished } from 'vitest'
import { LogDirsProvider } from '../../../loglets/file/log-dirs-provider.ts'
import { LogServer } from '../../../loglets/native/log-server.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { ReplicaDirs } from '../../../loglets/native/replica-dirs.ts'
import type { Message } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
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
  const server = new LogServer({ net, clock: nodeClock, ...storage })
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
  return { server, dirs, call, store }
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
