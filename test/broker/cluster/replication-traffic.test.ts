// How often three nodes send and checksum each byte that is produced, when all of them have producers.

import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { LogSegment } from '../../../client/index.ts'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { type NativeCrc, nativeCrcFor } from '../../../wire/bytes/native-crc.ts'
import { nodeNames, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { measureTraffic } from './peer-traffic.ts'

const value = randomBytes(500_000)
const recordsPerNode = 4
const producedBytes = nodeNames.length * recordsPerNode * value.length

it('sends each byte twice between the nodes, and checksums it once on each', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll()
  const clients = await Promise.all(nodeNames.map(node => nodes.connect(node)))
  onTestFinished(async () => void (await Promise.all(clients.map(client => client.close()))))
  await nodes.withClient(client => client.admin().createTopic('t'))
  const openSegment = (): Promise<LogSegment> =>
    nodes.withClient(
      async client => (await client.admin().describeLog()).segments.at(-1) as LogSegment,
    )
  const producers = clients.map(client => client.producer())
  const produce = (): Promise<unknown> =>
    Promise.all(producers.map(producer => producer.send('t', { value })))
  const crc32 = vi.spyOn(nativeCrcFor(value.length) as { crc32: NativeCrc['crc32'] }, 'crc32')
  onTestFinished(() => crc32.mockRestore())

  // A failover, or a segment that was created before the third node started, has other costs.
  const { sent } = await until(async () => {
    await produce()
    const { id, placement = [] } = await openSegment()
    if (decodePlacement(placement?.[0]).servers.length < nodeNames.length) return false
    crc32.mockClear()
    const traffic = await measureTraffic(async () => {
      for (let i = 0; i < recordsPerNode; i++) await produce()
    })
    return (await openSegment()).id === id && traffic
  }, 50_000)

  const perByte = (counts: readonly number[]): number =>
    counts.reduce((sum, count) => sum + count, 0) / producedBytes
  // With the entries sent back to their origins, both are greater by two thirds. The last replica may lag.
  expect(perByte([...sent.values()])).toBeGreaterThan(1)
  expect(perByte([...sent.values()])).toBeLessThan(2.3)
  // The producers in this process account for one.
  expect(perByte(crc32.mock.calls.map(([bytes]) => bytes.length))).toBeLessThan(4.3)
})
