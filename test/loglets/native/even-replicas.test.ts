// Half of an even number of log servers can seal a loglet, but cannot commit or report an open tail.

import { expect, it, onTestFinished, vi } from 'vitest'
import {
  type Loglet,
  LogletSealedError,
  LogletUnavailableError,
  position,
} from '../../../loglets/contract.ts'
import { TestCluster } from './cluster.ts'

const id = '000000-abcdef'
const entry = [Uint8Array.of(1)]

/** A loglet with three entries on all nodes, and the clients on its sequencer n1 and on n2. */
async function withEntries(
  nodes: number,
  spec = 'native,replicas=5',
): Promise<{ cluster: TestCluster; first: Loglet; second: Loglet }> {
  const cluster = await TestCluster.of(nodes)
  onTestFinished(() => cluster.close())
  const placement = cluster.at(0).registry.place(spec)
  const first = await cluster.at(0).registry.create(id, spec, undefined, placement)
  const second = await cluster.at(1).registry.open(id, spec, undefined, placement)
  for (let n = 0; n < 3; n++) await first.append(entry)
  return { cluster, first, second }
}

it.each([
  [2, ['n1']],
  [4, ['n1', 'n3']],
])('seals, reads and trims %i replicas without %j', async (nodes, down) => {
  const { cluster, first, second } = await withEntries(nodes)
  for (const node of down) cluster.net.cut(node)
  await second.seal()
  expect(await second.checkTail()).toEqual({ tail: 3, sealed: true })
  // This call cannot reuse the responses to the seal.
  expect(await second.checkTail()).toEqual({ tail: 3, sealed: true })
  expect(await second.readNext(position(0), position(3), 1000)).toHaveLength(3)
  expect(await second.prefixTrim(position(2))).toBe(2)
  for (const node of down) cluster.net.heal(node)
  await expect(first.append(entry)).rejects.toThrow(LogletSealedError)
})

it.each([
  [3, '2 of 3'],
  [4, '2 of 4'],
])('does not seal %i replicas on one', async (nodes, needed) => {
  const { cluster, second } = await withEntries(nodes)
  cluster.net.cut('n2')
  await expect(second.seal()).rejects.toThrow(`${needed} are needed`)
})

it('does not seal on one half while a server of the other fails, but is up', async () => {
  const { cluster, second } = await withEntries(2)
  await cluster.at(0).server.close()
  await expect(second.seal()).rejects.toThrow('2 of 2 are needed')
  await expect(second.checkTail()).rejects.toThrow('2 of 2 are needed')
})

it('takes the tail from a restored directory only as part of a majority', async () => {
  const { cluster, second } = await withEntries(2)
  cluster.net.cut('n1')
  await cluster.restartServer(1, { isRestored: true })
  await second.seal()
  await expect(second.checkTail()).rejects.toThrow('n2 has a restored data directory')
  // This call cannot reuse the responses to the seal.
  await expect(second.checkTail()).rejects.toThrow('n2 has a restored data directory')
  cluster.net.heal('n1')
  expect(await second.checkTail()).toEqual({ tail: 3, sealed: true })
})

it('takes no tail from one half that is below what the client knows to be committed', async () => {
  const { cluster, second } = await withEntries(2)
  const disk = cluster.at(1).disk.fork()
  await second.append(entry)
  cluster.net.cut('n1')
  await cluster.restartServer(1, { disk })
  await second.seal()
  await expect(second.checkTail()).rejects.toThrow('committed position 3 is missing on n2')
  cluster.net.heal('n1')
  expect(await second.checkTail()).toEqual({ tail: 4, sealed: true })
})

it('reports no open tail from one half, because the other may be sealed', async () => {
  const { cluster, first, second } = await withEntries(2)
  cluster.net.cut('n1')
  await second.seal()
  await expect(first.checkTail()).rejects.toThrow('2 of 2 are needed')
})

it('acks nothing past the lower tail if each half is sealed separately', async () => {
  const { cluster, first, second } = await withEntries(2)
  cluster.net.cut('n1')
  const unacked = expect(first.append(entry)).rejects.toThrow(LogletSealedError)
  await second.seal()
  await first.seal()
  expect([await first.checkTail(), await second.checkTail()]).toMatchObject([
    { tail: 4 },
    { tail: 3 },
  ])
  await unacked
})

it('does not take one of two replicas for empty if its files were deleted', async () => {
  const { cluster, second } = await withEntries(2)
  const { disk, server } = cluster.at(1)
  cluster.net.cut('n1')
  await server.close()
  for (const path of disk.paths().filter(each => each.includes(`${id}/`))) await disk.remove(path)
  await cluster.restartServer(1)
  await expect(second.seal()).rejects.toThrow(LogletUnavailableError)
  cluster.net.heal('n1')
  await second.seal()
  expect(await second.checkTail()).toEqual({ tail: 3, sealed: true })
})

it('does not take the tail from a half that has lost power while the other may return', async () => {
  const { cluster, second } = await withEntries(2, 'native,sync=60000ms')
  cluster.net.cut('n1')
  cluster.cutPower(1)
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  await expect(second.checkTail()).rejects.toThrow('lost power')
  vi.advanceTimersByTime(60_000)
  await expect(second.checkTail()).rejects.toThrow(LogletUnavailableError)
  cluster.net.heal('n1')
  expect(await second.checkTail()).toEqual({ tail: 3, sealed: true })
})
