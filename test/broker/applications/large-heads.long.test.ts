// Inline batches make heads far larger than the caches for them. Other brokers still apply them from heads alone.

import { expect, it, onTestFinished, vi } from 'vitest'
import { tableState } from '../../../broker/applications/tables/state/table-machine.ts'
import type { Command } from '../../../broker/core/state/commands.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import { headLength } from '../../../loglets/entry-head.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/index.ts'
import { storageBrokers, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'

/** The cleaner would fetch the table's batches. */
const options = { drainMs: 100, entryBytesMax: 4 << 20, logCleanerBackoffMs: 3_600_000 }
const valueBytes = 250 << 10
/** Rows per entry: heads below and above the 256 KiB that a log server caches. */
const sizes = [1, 4, 1, 4]

interface Cluster {
  readonly writer: RunningBroker
  readonly follower: RunningBroker
  /** Starts a broker that has to replay the log. */
  readonly startLate: () => Promise<RunningBroker>
}

async function onNativeLog(): Promise<Cluster> {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => options)
  const node = (name: 'n1' | 'n2' | 'n3'): RunningBroker => nodes.running.get(name) as RunningBroker
  await nodes.stop('n3')
  const startLate = (): Promise<RunningBroker> => nodes.start('n3', options).then(() => node('n3'))
  return { writer: node('n1'), follower: node('n2'), startLate }
}

async function onS3(): Promise<Cluster> {
  const { start, secretFile } = await storageBrokers()
  const clusterSecretFile = await secretFile('secret', 'a secret that the tests share')
  const startLate = (): Promise<RunningBroker> => start({ ...options, clusterSecretFile })
  const [writer, follower] = [await startLate(), await startLate()]
  return { writer, follower, startLate }
}

function produce(topicId: number, round: number, count: number, bytes = valueBytes): Command {
  const value = new Uint8Array(bytes).fill(round)
  const records = Array.from({ length: count }, (_, i) => ({ key: `${round}/${i}`, value }))
  const batch = encodeBatch(records, { now: Date.now() })
  return { type: 'produce', topicId, partition: 0, batch, header: readBatchHeader(batch) }
}

it.each([
  ['a native log', onNativeLog],
  ['a log on S3', onS3],
])(
  'table batches of 1 MiB reach following and replaying brokers on %s without a fetch',
  async (_, startCluster) => {
    const { writer, follower, startLate } = await startCluster()
    await withClient(writer, async client => {
      await client.admin().createTable('table')
      await client.admin().createTopic({ topic: 'plain', partitions: 1 })
    })
    const idOf = (name: string): number => writer.broker.topicByName(name)?.id as number
    const readHeads = vi.spyOn(VirtualLog.prototype, 'readHeads')
    const peekHead = vi.spyOn(VirtualLog.prototype, 'peekHead')
    const readSlices = vi.spyOn(VirtualLog.prototype, 'readSlices')
    onTestFinished(() => void vi.restoreAllMocks())
    for (const [round, count] of sizes.entries()) {
      // The body comes first and is small, so that both share an entry however small the congestion window is.
      const body = produce(idOf('plain'), round, 1, 16 << 10)
      const commands = [body, produce(idOf('table'), round, count)]
      await Promise.all(commands.map(command => writer.broker.propose(command)))
    }
    await follower.broker.sync()
    // Depending on timing, the follower reads an entry or finds it in its own log server's memory.
    const read = readHeads.mock.settledResults
      .flatMap(result => (result.type === 'fulfilled' ? result.value : []))
      .flatMap(item => (item.kind === 'entry' ? [item.bytes] : []))
    const peeked = peekHead.mock.results.flatMap(({ value }) =>
      value instanceof Uint8Array ? [value] : [],
    )
    const heads = [...read, ...peeked].map(bytes => headLength(bytes) ?? 0)
    expect(Math.max(...heads)).toBeGreaterThan(4 * valueBytes)
    const late = await startLate()
    expect(readSlices).not.toHaveBeenCalled()

    const expected = sizes.flatMap((count, round) => Array<number>(count).fill(round))
    for (const other of [follower, late]) {
      const machine = other.broker.machineOf(tableState)
      const { rows } = machine.range(idOf('table'), { from: new Uint8Array() }, { limit: 100 })
      expect(rows.map(({ value }) => value[valueBytes - 1])).toEqual(expected)
      // The changelog is read from within the heads.
      const changelog = await withClient(other, async client => {
        const fills: unknown[] = []
        const all = client.read('table', { from: 'beginning', until: 'end', as: 'bytes' })
        for await (const { value } of all) fills.push(value?.[valueBytes - 1])
        return fills
      })
      expect(changelog).toEqual(expected)
    }
  },
)
