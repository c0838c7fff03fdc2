// Takes a snapshot during writes, commits, retention and compaction, and restores it under other topic names. The
// restored topics, table rows, offsets and queue must equal the model at the snapshot's position. An import runs at
// the same time, and is in the snapshot if it has finished by then.

import type { RunResult } from '../log-scenario.ts'
import { cleaningSettings } from '../sim-broker.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import { Importers, importedTopic } from './import-clients.ts'
import { readToEnd } from './readers.ts'
import { nameOf, RecordModel, recordsOf, type TextRecord, withoutMetadata } from './record-model.ts'
import { repeat, ServiceClient } from './service-client.ts'
import { type ServiceCluster, simulateServices, type Workload } from './service-cluster.ts'
import {
  type Archive,
  type ArchivedPartition,
  restoreSnapshot,
  takeSnapshot,
} from './snapshot-client.ts'

const compaction = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
const topics = [
  { topic: 'plain', partitions: 1 },
  { topic: 'retained', partitions: 2, config: { 'retention.bytes': '300B' } },
  { topic: 'compacted', partitions: 1, config: compaction },
  { topic: 'table', partitions: 1, config: { ...compaction, 'logloom.table': 'true' } },
]
const plain = { topic: 'plain', partition: 0 }
const worker = { group: 'workers', memberId: 'worker' }
const faultsMsMax = 6000
const restore = 'restored'

export function snapshotsScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    settings: cleaningSettings,
    hasLaggingBroker: seed % 4 < 2,
    workload: cluster => new Snapshots(cluster),
  })
}

class Snapshots implements Workload {
  readonly clients: Workload['clients']
  private readonly importers: Importers
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly model: RecordModel
  /** Each accepted one record of the queue, and committed its offset for a consumer group. */
  private readonly commits: { readonly lsn: number; readonly offset: number }[] = []
  private archive: Archive | undefined

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
    this.model = new RecordModel(cluster, topics)
    this.importers = new Importers(cluster)
    this.clients = [
      () => this.model.write(50),
      () => this.consume(),
      () => this.backUp(),
      ...this.importers.clients,
    ]
  }

  async setUp(): Promise<void> {
    await this.model.createTopics()
    await this.client.write('openShareGroup', {
      ...worker,
      topics: [plain.topic],
      autoOffsetReset: 'earliest',
      keepsDead: true,
    })
  }

  /** Most runs have faults until the restore has finished. */
  async faults(): Promise<void> {
    const { cluster } = this
    while (this.archive === undefined && cluster.clock.now() < faultsMsMax) {
      await cluster.clock.sleep(50 + cluster.rng.next() * 400)
      if (cluster.rng.chance(0.2)) await cluster.rebuildState()
      else await cluster.injectFault()
    }
  }

  async verify(): Promise<void> {
    const { archive } = this
    check(archive !== undefined, 'no snapshot was taken')
    await this.model.verify()
    await this.importers.verify()
    const partitions = archive.partitions.filter(({ topic }) => topic !== importedTopic)
    if (partitions.length < archive.partitions.length) {
      this.cluster.count('restored an imported topic')
      await this.importers.verify(`${restore}.${importedTopic}`)
    }
    checkEqual(
      'the archived partitions',
      partitions.map(nameOf).sort(),
      this.model.partitions.map(nameOf).sort(),
    )
    for (const partition of partitions) await this.verifyPartition(partition, archive.position)
    await this.verifyGroups(archive.position)
  }

  private async backUp(): Promise<void> {
    const { cluster, model } = this
    await cluster.clock.latency(1200)
    const lastAcked = Math.max(...model.partitions.map(each => model.of(each).at(-1)?.lsn ?? 0))
    const archive = await takeSnapshot(cluster)
    check(
      archive.position > lastAcked,
      `the snapshot misses the acknowledged write at ${lastAcked}`,
    )
    if (!cluster.isHealed) cluster.count('snapshot during faults')
    // Retention would go on to trim the restored topic.
    const rows = archive.topics.map(row =>
      row.topic === 'retained' ? { ...row, config: {} } : row,
    )
    await restoreSnapshot(cluster, { ...archive, topics: rows }, restore)
    if (!cluster.isHealed) cluster.count('restore during faults')
    this.archive = archive
  }

  private consume(): Promise<void> {
    const { client, cluster } = this
    return repeat(cluster, 150, async () => {
      const options = {
        topics: [plain.topic],
        maxRecords: 2,
        maxWaitMs: 0,
        recordLockDurationMs: 300,
      }
      const { records } = await client.write('shareFetch', { ...worker, ...options })
      const [offset] = records[0]?.acquired[0] ?? []
      if (offset === undefined) return
      const ack = { ...worker, records: [{ ...plain, offset, type: 'accept' }] }
      const commit = { group: 'consumers', offsets: [{ ...plain, offset }] }
      const response = await client.tryCommand('publish', { batches: [], ack, commit }, [
        'INVALID_RECORD_STATE',
      ])
      if (response !== undefined) this.commits.push({ lsn: response.lsn, offset })
    })
  }

  private async verifyPartition(archived: ArchivedPartition, position: number): Promise<void> {
    const { client } = this
    const { topic, partition } = archived
    const restored = { topic: `${restore}.${topic}`, partition }
    const all = this.model.asOf(archived, position).map(withoutMetadata)
    for (const [at, offset] of [
      ['beginning', archived.start],
      ['end', all.length],
    ]) {
      checkFields(
        `the ${at} of ${nameOf(restored)}`,
        await client.read('listOffsets', { ...restored, at }),
        { offsets: [{ offset }] },
      )
    }
    const found = recordsOf(await readToEnd(client, restored, archived.start))
    if (found.length < all.length) this.cluster.count(`restored a cleaned topic: ${topic}`)
    if (topic === 'plain' || topic === 'retained') {
      return checkEqual(
        nameOf(restored),
        found,
        topic === 'plain' ? all : all.slice(archived.start),
      )
    }
    checkEqual(
      nameOf(restored),
      found,
      found.map(({ offset }) => all[offset]),
    )
    checkEqual(`the latest records of ${nameOf(restored)}`, latest(found), latest(all))
    if (topic !== 'table') return
    const { rows } = await client.read('lookup', { table: restored.topic })
    checkEqual(
      'the restored table',
      latest(recordsOf(rows.map(row => ({ ...row, offset: row.revision })))),
      latest(all),
    )
  }

  private async verifyGroups(position: number): Promise<void> {
    const { client, model } = this
    const topic = `${restore}.${plain.topic}`
    const commits = this.commits.filter(({ lsn }) => lsn < position).map(({ offset }) => offset)
    const { offsets } = await client.read('fetchOffsets', { group: 'consumers' })
    checkEqual(
      'the restored offset',
      offsets.find(each => each.topic === topic)?.offset,
      commits.at(-1),
    )
    const unfinished = model
      .asOf(plain, position)
      .map(({ offset }) => offset)
      .filter(offset => !commits.includes(offset))
    const delivered: number[] = []
    do {
      const { records } = await client.write('shareFetch', {
        ...worker,
        topics: [topic],
        maxWaitMs: 50,
      })
      for (const [offset, count] of records[0]?.acquired ?? []) {
        delivered.push(...Array.from({ length: count }, (_, i) => offset + i))
      }
    } while (delivered.length < unfinished.length)
    checkEqual(
      'the restored queue',
      delivered.sort((a, b) => a - b),
      unfinished,
    )
  }
}

const latest = (records: readonly TextRecord[]): ReadonlyMap<string, TextRecord> =>
  new Map(records.map(record => [record.key, record]))
