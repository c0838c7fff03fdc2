// Several writers on one striped native loglet: how many fillers their appends cost, and how they spread.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { NativeLoglet } from '../../../loglets/native/native-loglet.ts'
import type { StripedPorts } from '../../../loglets/striped/striped-loglet.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { TestCluster } from './cluster.ts'

const nodes = 5
const unit = 16
const spec = 'striped:auto:native'
const id = '000001-abcdef'

/** A handle on each node. */
async function writersOn(
  cluster: TestCluster,
  { writerPorts = ports, hasUnits = true }: { writerPorts?: StripedPorts; hasUnits?: boolean } = {},
): Promise<readonly Loglet[]> {
  const placement = cluster.at(0).registry.placeAt(spec, undefined, hasUnits ? 1 : undefined)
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

const unitsOf = (positions: readonly number[]): number[] =>
  positions.map(at => Math.floor(at / unit))

describe('writers on the same stripes', () => {
  it('share a unit for small appends, and need no filler at its end', async () => {
    const writers = await writersOn(await TestCluster.of(nodes))
    const marks = Array.from({ length: 2 * unit }, (_, i) => i)
    const positions = await Promise.all(
      marks.map(mark => (writers[mark % nodes] as Loglet).append(entryOf(100, mark))),
    )
    expect(sorted(positions)).toEqual(marks)
    const content = await contentOf(writers[0] as Loglet)
    expect(positions.map(at => content[at])).toEqual(marks)
  })

  it.each([true, false])('end a unit with a large entry; streams: %s', async hasStreams => {
    const cluster = await TestCluster.of(nodes)
    cluster.net.hasStreams = hasStreams
    const writer = (await writersOn(cluster))[3] as Loglet
    const sizes = [100, 100, 20_000, 20_000, 100]
    const positions = await Promise.all(sizes.map((bytes, i) => writer.append(entryOf(bytes, i))))
    expect(positions).toEqual([0, 1, unit - 1, 2 * unit - 1, 2 * unit])
    const fillers = (count: number): string[] => Array(count).fill('filler')
    expect(await contentOf(writer)).toEqual([
      0,
      1,
      ...fillers(unit - 3),
      2,
      ...fillers(unit - 1),
      3,
      4,
    ])
  })

  it('fill each hole once when large appends collide', async () => {
    const writers = await writersOn(await TestCluster.of(nodes))
    const positions = await Promise.all(
      writers.map((writer, i) => writer.append(entryOf(20_000, i))),
    )
    expect(sorted(unitsOf(positions))).toEqual([0, 5, 10, 15, 20])
    // A duplicate filler would have taken one of these units.
    const last = writers[unitsOf(positions).indexOf(20)] as Loglet
    for (const next of [21, 22, 23, 24])
      expect(unitsOf([await last.append(entryOf(20_000, 9))])).toEqual([next])
  })

  it('keep large entries on their own stripes from the start, and a lone writer spreads them', async () => {
    const writers = await writersOn(await TestCluster.of(nodes), {
      writerPorts: { ...ports, expectsWriters: true },
    })
    const stripesOf = async (writer: Loglet): Promise<number[]> => {
      const appends = Array.from({ length: 2 * nodes }, () => writer.append(entryOf(20_000, 1)))
      return sorted([...new Set(unitsOf(await Promise.all(appends)).map(each => each % nodes))])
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
    const writers = await writersOn(cluster, { hasUnits: false })
    const positions = await Promise.all(writers.map((writer, i) => writer.append(entryOf(100, i))))
    const content = await contentOf(writers[0] as Loglet)
    expect(positions.map(at => content[at])).toEqual([0, 1, 2, 3, 4])
    expect(content).toContain('filler')
    expect(content.filter(item => item !== 'filler')).toHaveLength(nodes)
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
