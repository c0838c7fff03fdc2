// Sorted replicas, and clients on other nodes that read their runs.

import { expect, it, onTestFinished } from 'vitest'
import { position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import type { SortableFiles } from '../../../loglets/file/sorted/sortable-files.ts'
import { BackfillWriter } from '../../../loglets/native/backfill/backfill-file.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { Replica } from '../../../loglets/native/replica.ts'
import type { Message } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { Rng } from '../../simulation/world.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { sortOnlyGuard } from '../../support/loglets/sort-only-guard.ts'
import { until } from '../../support/until.ts'
import {
  drawEntry,
  expectedHex,
  hex,
  id,
  paramsOf,
  readRuns,
  readSlices,
  slicesOf,
  sortAll,
  tableOf,
} from '../file/sorted/keyed-log.ts'
import { TestCluster } from './cluster.ts'

const spec = 'native,replicas=3,segment.bytes=4096'

/** A client on a fourth node, which has no replica. `edit` changes the responses that it gets. */
async function remoteClient(edit = (_verb: string, response: Message): Message => response) {
  const cluster = await TestCluster.of(4)
  onTestFinished(() => cluster.close())
  const placement = cluster.at(0).registry.place(spec)
  const writer = await cluster.at(0).registry.create(id, spec, ports, placement)
  const rng = new Rng(1)
  const entries = Array.from({ length: 100 }, () => drawEntry(rng))
  for (const entry of entries) await writer.append([entry])
  await writer.close()
  for (const { sortable } of cluster.nodes) for (const files of sortable) await sortAll(files)
  const { net, registry } =
    cluster.nodes.find(({ sortable }) => sortable.size === 0) ?? cluster.at(0)
  const sent: string[] = []
  const call = net.call.bind(net)
  net.call = async (to, verb, ...rest) => (
    sent.push(verb), edit(verb, await call(to, verb, ...rest))
  )
  const loglet = await registry.open(id, spec, ports, placement)
  onTestFinished(() => loglet.close())
  const slices = slicesOf(entries.slice(0, 40)).sort((a, b) => a.key - b.key)
  const expected = slices.map(slice => expectedHex(entries, slice))
  const sortedEnd = (): number | undefined => loglet.runs?.sortedEnd(position(0))
  return { loglet, slices, expected, sent, sortedEnd }
}

it('reads runs from a server once that has reported them', async () => {
  const { loglet, slices, expected, sent, sortedEnd } = await remoteClient()
  expect(sortedEnd()).toBe(0)
  expect(await readSlices(loglet, slices)).toEqual(expected)
  expect(sortedEnd()).toBeGreaterThanOrEqual(40)
  sent.length = 0
  expect([await readRuns(loglet, slices), sent]).toEqual([expected, [verbs.runs]])
})

it('never asks a server of an earlier release for runs', async () => {
  const { loglet, slices, sent } = await remoteClient((_, { sorted: __, ...rest }) => rest)
  await readSlices(loglet, slices)
  expect(new Set(await readRuns(loglet, slices))).toEqual(new Set([undefined]))
  expect(sent).not.toContain(verbs.runs)
})

it('serves nothing of a response that was corrupted on its way', async () => {
  const { loglet, slices, expected, sent } = await remoteClient((verb, response) => {
    const { bytes } = response as { bytes: Uint8Array }
    return verb === verbs.runs ? { ...response, bytes: bytes.map(byte => byte ^ 1) } : response
  })
  await readSlices(loglet, slices)
  expect(new Set(await readRuns(loglet, slices))).toEqual(new Set([undefined]))
  expect(sent).toContain(verbs.runs)
  expect(await readSlices(loglet, slices)).toEqual(expected)
})

it('sorts the backfill files of a replica too, which still counts as complete', async () => {
  const [rng, disk, sortable] = [new Rng(1), new SimDisk(), new Set<SortableFiles>()]
  await disk.mkdir('loglets')
  const guard = sortOnlyGuard(sortable)
  const provider = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock, guard })
  const replica = await Replica.open(await provider.create(id, paramsOf(4096)), 'sequencer')
  const entries = Array.from({ length: 160 }, () => drawEntry(rng))
  replica.observeKnownTail(160)
  for (const [at, entry] of entries.entries()) {
    if (at >= 20 && at < 60) continue
    const request = { incarnation: 'sequencer', at, entries: [[entry]], repair: false }
    expect(await new Promise(done => replica.store(request, done))).toBe('stored')
  }
  const { files } = replica
  const backfill = new BackfillWriter(files.location, 20)
  await backfill.write(entries.slice(20, 60))
  await files.add((await backfill.commit()) as never)
  await files.measure(true)
  const [log, backfills] = [...sortable] as [SortableFiles, SortableFiles]
  await until(() => log.backlog.length >= 2)
  await sortAll(log)
  expect(files.sorted.map(([from]) => from)).toEqual([0, 60])
  await sortAll(backfills)
  await files.measure(true)
  expect([files.sorted.length, files.held, files.isStale]).toEqual([1, [[0, 160]], false])
  const slices = slicesOf(entries.slice(0, 80)).sort((a, b) => a.key - b.key)
  const { bytes, offsets } = await files.readRuns(tableOf(slices))
  expect(
    slices.map(({ length }, i) => hex(bytes.subarray(offsets[i]).subarray(0, length))),
  ).toEqual(slices.map(slice => expectedHex(entries, slice)))
  await replica.close()
  expect(sortable.size).toBe(0)
})
