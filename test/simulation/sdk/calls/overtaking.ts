// A worker holds a lock, jobs and a record while its own data fills its connection (protocol.md 1.10). Timeouts are the defaults.
//
//   safety     the lock is kept, and each job runs once, although another worker is waiting for it
//   progress   each completion and commit is stored within seconds, and the second connection closes after the load

import { expect } from 'vitest'
import type { Settings } from '../../../../broker/core/config/settings.ts'
import type { Client } from '../../../../client/index.ts'
import { type Simulation, simulate } from '../simulation.ts'
import type { Network } from '../socket-pair.ts'

interface Load {
  readonly settings?: Partial<Settings>
  readonly network?: Partial<Network>
  /** Takes over a minute. */
  readonly run: (client: Client) => Promise<unknown>
}

const value = new Uint8Array(100_000)
const records = 30
const send = (client: Client, count = records): Promise<unknown> => {
  const producer = client.producer({ compressionType: 'none', deliveryTimeoutMs: 600_000 })
  return Promise.all(Array.from({ length: count }, () => producer.send('bulk', { value })))
}
const read = async (client: Client): Promise<void> => {
  for await (const _ of client.read('bulk', { from: 'beginning', until: 'end' }));
}

const loads = {
  'a slow upload': { network: { uploadRate: 40 }, run: send },
  'a slow download': { network: { downloadRate: 40 }, run: read },
  'a slow download to a browser': { network: { downloadRate: 40, isBrowser: true }, run: read },
  'a produce quota': { settings: { quotaProducerByteRate: 40_000 }, run: send },
  'a request quota': {
    settings: { quotaRequestRate: 10 },
    run: client =>
      Promise.all(
        Array.from({ length: 700 }, () => client.admin().listTopics({ timeoutMs: 600_000 })),
      ),
  },
} satisfies Record<string, Load>

export type LoadName = keyof typeof loads
export const loadNames = Object.keys(loads) as readonly LoadName[]
/** For a late request, a late ping, a handshake, a producer ID and the ack, with a failure in between. */
const completionMsMax = 8000

export function runOvertakingModel(name: LoadName, seed: number): Promise<void> {
  const { settings = {}, network, run }: Load = loads[name]
  return simulate(seed, settings, async simulation => {
    const { rng } = simulation
    const peer = await simulation.spawn().connect()
    await peer.admin().createTable('locks')
    await peer.admin().createTopic('bulk', { partitions: 8 })
    if (run === read) await send(peer)
    const process = simulation.spawn()
    Object.assign(process.network, { latencyMs: rng.pick([1, 40, 150]) }, network)
    const client = await process.connect()
    const ids = ['a', 'b', 'c']
    for (const id of ids) await peer.jobs('export').add(id, { id })

    const runs: string[] = []
    const completionsMs: number[] = []
    void client.jobs('export').work(
      async ({ id = '' }) => {
        runs.push(id)
        await process.sleep(10_000 + rng.int(40_000))
        const endedAt = simulation.now
        void peer
          .jobs('export')
          .result(id)
          .then(() => completionsMs.push(simulation.now - endedAt))
        return id
      },
      { concurrency: ids.length },
    )
    await simulation.until('the jobs start', 10_000, () => runs.length === ids.length)
    void peer.jobs('export').work(({ id = '' }) => void runs.push(id))

    await peer.producer().send('in', { value: '' })
    const consumer = client.consumer({
      topics: 'in',
      groupId: 'g',
      autoOffsetReset: 'earliest',
      autoCommit: false,
    })
    await new Promise<void>(onRecord => {
      void consumer.run(async record => {
        onRecord()
        await process.sleep(10_000 + rng.int(40_000))
        const endedAt = simulation.now
        await record.commit()
        completionsMs.push(simulation.now - endedAt)
      })
    })

    const failing = rng.chance(0.5) ? failSecondConnection(simulation, process) : undefined
    const startedAt = simulation.now
    await client.table('locks').lock('export', () => run(client))
    expect(simulation.now - startedAt, 'the duration of the load').toBeGreaterThan(60_000)
    await failing
    expect(runs.toSorted()).toEqual(ids)
    expect(completionsMs).toHaveLength(ids.length + 1)
    expect(Math.max(...completionsMs)).toBeLessThan(completionMsMax)
    await simulation.sleep(40_000)
    expect((await peer.admin().listConnections()).total).toBe(2)
  })
}

async function failSecondConnection(
  simulation: Simulation,
  process: Simulation['processes'][number],
): Promise<void> {
  await simulation.sleep(8000 + simulation.rng.int(30_000))
  const second = process.sockets.at(1)
  if (simulation.rng.chance(0.5)) second?.reset()
  else second?.sever()
}
