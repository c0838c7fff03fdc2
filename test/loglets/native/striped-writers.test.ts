// Several writers on one striped native loglet: how many fillers their appends cost, and how they spread.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { NativeLoglet } from '../../../loglets/native/native-loglet.ts'
import type { StripedPorts } from '../../../loglets/striped/striped-loglet.ts'
import { Process, World } from '../../simulation/world.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { TestCluster } from './cluster.ts'

const nodes = 5
const spec = 'striped:auto:native'
const id = '000001-abcdef'

/** A handle on each node. */
async function writersOn(
  cluster: TestCluster,
  writerPorts: StripedPorts = ports,
): Promise<readonly Loglet[]> {
  const placement = cluster.at(0).registry.place(spec)
  await (await cluster.at(0).registry.create(id, spec, ports, placement)).close()
  const writers = await Promise.all(
    cluster.nodes.map(({ registry }) => registry.open(id, spec, writerPorts, placement)),
  )
  onTestFinished(async () => {
    for (const writer of writers) await writer.close()
    await cluster.close()
  })
  return writers
}

const entryOf = (bytes: number, mark: number): Uint8Array[] => [new Uint8Array(bytes).fill(mark)]
const sorted = (values: readonly number[]): number[] => [...values].sort((a, b) => a - b)

/** Each position's first byte, or its kind of gap. */
async function contentOf(loglet: Loglet): Promise<readonly (number | string)[]> {
  const { tail } = await loglet.checkTail()
  const content: (number | string)[] = []
  while (content.length < tail)
    for (const item of await loglet.readNext(position(content.length), tail, 1 << 20))
      if (item.kind === 'entry') content.push(item.bytes[0] as number)
      else content.push(...Array<string>(item.to - item.from).fill(item.gap))
  return content
}

describe('writers on the same stripes', () => {
  it('need no filler for small appends that aim at the same position', async () => {
    const writers = await writersOn(await TestCluster.of(nodes))
    const positions = await Promise.all(writers.map((writer, i) => writer.append(entryOf(100, i))))
    expect(sorted(positions)).toEqual([0, 1, 2, 3, 4])
    const content = await contentOf(writers[0] as Loglet)
    expect(positions.map(at => content[at])).toEqual([0, 1, 2, 3, 4])
    expect(content).toHaveLength(nodes)
  })

  it('fill each hole once when large appends collide', async () => {
    const writers = await writersOn(await TestCluster.of(nodes))
    const positions = await Promise.all(
      writers.map((writer, i) => writer.append(entryOf(20_000, i))),
    )
    expect(sorted(positions)).toEqual([0, 5, 10, 15, 20])
    // A duplicate filler would have taken one of these positions.
    const last = writers[positions.indexOf(position(20))] as Loglet
    for (const at of [21, 22, 23, 24]) expect(await last.append(entryOf(20_000, 9))).toBe(at)
  })

  it('keep large entries on their own stripes from the start, and a lone writer spreads them', async () => {
    const writers = await writersOn(await TestCluster.of(nodes), { ...ports, expectsWriters: true })
    const stripesOf = async (writer: Loglet): Promise<number[]> => {
      const appends = Array.from({ length: 2 * nodes }, () => writer.append(entryOf(20_000, 1)))
      return sorted([...new Set((await Promise.all(appends)).map(at => at % nodes))])
    }
    expect(await Promise.all(writers.map(stripesOf))).toEqual([[0], [1], [2], [3], [4]])
    for (let i = 0; i < 5; i++) await stripesOf(writers[0] as Loglet)
    expect(await stripesOf(writers[0] as Loglet)).toEqual([0, 1, 2, 3, 4])
  })

  it('still get their acks from sequencers that ignore the condition', async () => {
    const cluster = await TestCluster.of(nodes)
    cluster.net.hasStreams = false
    for (const { net } of cluster.nodes) {
      const call = net.call.bind(net)
      net.call = (to, verb, request, options) =>
        call(to, verb, { ...request, limit: undefined }, options)
    }
    const writers = await writersOn(cluster)
    const positions = await Promise.all(writers.map((writer, i) => writer.append(entryOf(100, i))))
    const content = await contentOf(writers[0] as Loglet)
    expect(positions.map(at => content[at])).toEqual([0, 1, 2, 3, 4])
    expect(content).toContain('filler')
    expect(content.filter(item => item !== 'filler')).toHaveLength(nodes)
  })

  it('spread a sustained load evenly, with few fillers', async () => {
    // The number of fillers depends on the timing, and without any latency on the order of microtasks.
    const world = new World(1)
    const simulated = { clock: new Process(world), random: world.rng }
    const cluster = await TestCluster.of(nodes)
    const writers = await writersOn(cluster, simulated)
    let sent = 0
    // The second term keeps simultaneous requests in order.
    cluster.net.latency = () => simulated.clock.sleep(0.4 + 1e-9 * sent++)
    const [pipelined, rounds] = [8, 10]
    const lanes = writers.flatMap(writer =>
      Array.from({ length: pipelined }, async () => {
        for (let n = 0; n < rounds; n++) await writer.append(entryOf(100, 1))
      }),
    )
    await world.run(async () => {
      await Promise.all(lanes)
      cluster.net.latency = undefined
      await simulated.clock.sleep(1)
    }, 60_000)
    const content = await contentOf(writers[0] as Loglet)
    const entries = nodes * pipelined * rounds
    expect(content.filter(item => item === 1)).toHaveLength(entries)
    expect(content.length).toBeLessThan(1.2 * entries)
  })
})

it('stops following its stripes when the last reader leaves, and follows them again for the next', async () => {
  const cluster = await TestCluster.of(nodes)
  const [writer, reader] = (await writersOn(cluster)) as [Loglet, Loglet]
  const follow = vi.spyOn(NativeLoglet.prototype, 'followTail')
  onTestFinished(() => follow.mockRestore())
  const leaving = new AbortController()
  const waiting = reader.waitTail(position(0), leaving.signal)
  leaving.abort(new Error('left'))
  await expect(waiting).rejects.toThrow('left')
  expect(follow.mock.calls.map(([, signal]) => signal.aborted)).toEqual(Array(nodes).fill(true))
  const next = reader.waitTail(position(0))
  await writer.append(entryOf(100, 1))
  expect(await next).toEqual({ tail: 1, sealed: false })
})
