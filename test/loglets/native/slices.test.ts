// The number and size of the requests that `readSlices` sends to log servers.

import { expect, it } from 'vitest'
import { position, type Slice } from '../../../loglets/contract.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { TestCluster } from './cluster.ts'

const entryBytes = 1 << 20
const slicesOf = (entries: number, stride: number, length: number): Slice[] =>
  Array.from({ length: entries }, (_, at) =>
    Array.from({ length: Math.floor(entryBytes / stride) }, (_, n) => ({
      position: position(at),
      start: n * stride,
      length,
    })),
  ).flat()

async function setUp(entries: number) {
  const cluster = await TestCluster.of(3)
  const { registry, net } = cluster.at(0)
  const loglet = await registry.create('000000-abcdef', 'native', ports, registry.place('native'))
  for (let n = 0; n < entries; n++) await loglet.append([new Uint8Array(entryBytes).fill(n)])
  const requests: { to: string; ranges: number; bytes: number }[] = []
  const call = net.call.bind(net)
  net.call = (to, verb, request, options) => {
    if (verb === verbs.slices) {
      const ranges = request.slices as [number, number, number][]
      requests.push({
        to,
        ranges: ranges.length,
        bytes: ranges.reduce((sum, range) => sum + range[2], 0),
      })
    }
    return call(to, verb, request, options)
  }
  const read = async (slices: readonly Slice[]): Promise<void> => {
    const results = await loglet.readSlices(slices)
    const isRight = ({ position: at, length }: Slice, i: number): boolean =>
      (results[i] as Uint8Array).length === length && (results[i] as Uint8Array)[length - 1] === at
    expect(slices.every(isRight)).toBe(true)
  }
  const close = async (): Promise<void> => {
    await loglet.close()
    await cluster.close()
  }
  return { cluster, requests, read, [Symbol.asyncDispose]: close }
}

it('requests adjacent slices as one range, in requests of about 2 MiB', async () => {
  await using log = await setUp(5)
  await log.read(slicesOf(5, 300, 280).reverse())
  expect(log.requests).toHaveLength(3)
  for (const { ranges, bytes } of log.requests) {
    expect(ranges).toBeLessThanOrEqual(3)
    expect(bytes).toBeLessThanOrEqual((2 << 20) + 300)
  }
})

it('requests only the bytes of scattered slices, and a bounded number at a time', async () => {
  await using log = await setUp(2)
  const slices = slicesOf(2, 400, 10)
  await log.read(slices)
  expect(log.requests.map(({ ranges }) => ranges)).toEqual([4096, slices.length - 4096])
  expect(log.requests.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(slices.length * 10)
})

it('does not retry a failed server for each request of a call', async () => {
  await using log = await setUp(5)
  await log.cluster.at(0).server.close()
  await log.read(slicesOf(5, 200, 10))
  expect(log.requests.filter(({ to }) => to === 'n1')).toHaveLength(4)
  expect(log.requests.filter(({ to }) => to !== 'n1')).toHaveLength(7)
})
