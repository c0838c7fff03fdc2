// Bugs in streams, and limits that the scenario does not reach.

import { expect, it } from 'vitest'
import { streamLimits } from '../../../wire/streams.ts'
import { ServiceClient } from '../service/service-client.ts'
import { type ServiceCluster, simulateServices } from '../service/service-cluster.ts'
import type { SimConnection } from '../service/sim-connection.ts'

const stream = 's'
const values = [Buffer.from('v')]

/** Runs `test` without faults, on a connection to a cluster that has the stream. */
async function withStream(
  test: (connection: SimConnection, cluster: ServiceCluster) => Promise<void>,
): Promise<void> {
  const { states } = await simulateServices(1, {
    settings: { clockJumpMaxMs: 3_600_000, entryBytesMax: 1 << 20 },
    workload: cluster => ({
      clients: [],
      faults: async () => {},
      verify: async () => {
        const client = new ServiceClient(cluster)
        // The feature level may not be finalized yet.
        await client.write('createStream', { stream, ifNotExists: true }, ['UNSUPPORTED_VERSION'])
        await test(await client.connect(), cluster)
      },
    }),
  })
  expect(states.has('same state everywhere')).toBe(true)
}

it('tells a snapshot that lost its hold that a stream is gone, not that its name is invalid', () =>
  withStream(async connection => {
    const { snapshot, position: asOf } = await connection.request('openSnapshot', {})
    const fetch = () => connection.request('fetch', { topic: '/s', partition: 0, from: 0, asOf })
    expect(await fetch()).toMatchObject({ end: 0 })
    await connection.request('closeSnapshot', { snapshot })
    await connection.request('deleteStream', { stream })
    await expect(fetch()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  }))

it('rejects an append whose key would be stored too often, before it builds the batches', () =>
  withStream(async connection => {
    const many = Array.from({ length: 100 }, () => values[0])
    const fields = { stream, values: many, key: Buffer.alloc(100_000) }
    await expect(connection.request('appendStream', fields)).rejects.toMatchObject({
      code: 'LIMIT_EXCEEDED',
      details: { actual: 10_000_000 },
    })
  }))

it('replaces only idle writers, one for each new writer', () =>
  withStream(async (connection, { clock, machines }) => {
    const { streamWriterIdleMs, streamWritersMax } = streamLimits
    const append = (id: string, sequence = 0) =>
      connection.request('appendStream', { stream, values, writer: { id, epoch: 0, sequence } })
    const appendAll = (prefix: string, length: number) =>
      Promise.all(Array.from({ length }, (_, i) => append(`${prefix}${i}`)))
    const advance = async (ms: number): Promise<void> => {
      for (const node of machines.nodes) node.wallMs += ms
      await clock.sleep(1000)
    }
    const full = { code: 'LIMIT_EXCEEDED' }
    await appendAll('old', streamWritersMax)
    await advance(streamWriterIdleMs / 2)
    await expect(append('early')).rejects.toMatchObject(full)
    const { offset } = await append('old7', 1)
    await advance(streamWriterIdleMs / 2)
    await appendAll('new', streamWritersMax - 1)
    await expect(append('late')).rejects.toMatchObject(full)
    expect(await append('old7', 1)).toMatchObject({ offset })
    await expect(append('old8', 1)).rejects.toMatchObject({ code: 'OUT_OF_ORDER_SEQUENCE' })
  }))
