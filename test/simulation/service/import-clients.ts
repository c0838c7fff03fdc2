// Two importers copy one changing topic (protocol.md 13.4). One finishes the import while the other still follows it.
// The source is a seeded list of versions, each with more batches, and maybe more partitions, later starts and epochs.

import { parseItems } from '../../../broker/core/snapshot/items.ts'
import { unpackNumbers } from '../../../broker/core/snapshot/rows.ts'
import {
  batchesRequest,
  commitRequest,
  importedBatch,
  importRequest,
  offsetsIn,
  type Span,
} from '../../support/broker/core/snapshot/imports.ts'
import type { Rng } from '../world.ts'
import { check, checkEqual, checkFields } from './checks.ts'
import { readToEnd } from './readers.ts'
import { recordsOf } from './record-model.ts'
import { ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

interface SourcePartition {
  readonly start: number
  readonly end: number
  readonly leaderEpoch: number
  /** Includes those below `start`. */
  readonly batches: readonly Span[]
}

type Version = readonly SourcePartition[]

export const importedTopic = 'imported'
const restore = importedTopic
const group = 'migrated'
const lastVersion = 6
const partitionsMax = 3
const emptyPartition: SourcePartition = { start: 0, end: 0, leaderEpoch: 0, batches: [] }

const configOf = (version: number): Record<string, string> => ({
  'retention.ms': '-1',
  'retention.bytes': String(1_000_000 + version),
})

function nextVersion(rng: Rng, before: Version): Version {
  const isAdded = before.length === 0 || (before.length < partitionsMax && rng.chance(0.3))
  return [...before, ...(isAdded ? [emptyPartition] : [])].map(partition => {
    const batches = [...partition.batches]
    let end = partition.end
    for (let count = rng.int(4); count > 0; count--) {
      const offset = end + rng.pick([0, 0, 0, 0, 2, 2 ** 33])
      end = offset + 1 + rng.int(4)
      batches.push([offset, end])
    }
    // A transaction marker.
    if (rng.chance(0.3)) end++
    const starts = [end, ...batches.slice(-6).flatMap(offsetsIn)]
    const start = Math.max(partition.start, rng.chance(0.3) ? rng.pick(starts) : 0)
    return { start, end, leaderEpoch: partition.leaderEpoch + rng.int(2), batches }
  })
}

export class Importers {
  readonly clients = [() => this.cutOver(), () => this.follow()]
  private readonly cluster: ServiceCluster
  private readonly versions: Version[] = []
  private readonly pauseMsMax: number
  /** Otherwise an abandoned request may bring back earlier settings. */
  private readonly waitsForOutcome: boolean
  /** The source's version. No request has a later one. */
  private current = 0
  /** The newest version whose row was acknowledged. */
  private acked = 0
  /** The version of the follower's last acknowledged row. */
  private followed = 0
  private isFinishing = false

  constructor(cluster: ServiceCluster) {
    const { rng } = cluster
    this.cluster = cluster
    this.pauseMsMax = rng.pick([1, 400])
    this.waitsForOutcome = rng.chance(0.5)
    while (this.versions.length <= lastVersion)
      this.versions.push(nextVersion(rng, this.versions.at(-1) ?? []))
  }

  /** Compares the finished import, or its copy from a snapshot, with the source's last version. */
  async verify(topic = importedTopic): Promise<void> {
    const client = new ServiceClient(this.cluster)
    const source = this.at(lastVersion)
    for (const [at, field] of [
      ['beginning', 'start'],
      ['end', 'end'],
    ] as const)
      checkFields(`the ${at} of ${topic}`, await client.read('listOffsets', { topic, at }), {
        offsets: source.map(each => ({ offset: each[field] })),
      })
    for (const [partition, { start, batches }] of source.entries()) {
      const found = recordsOf(await readToEnd(client, { topic, partition }, start))
      const isKept = (offset: number): boolean => offset >= start
      checkEqual(
        `${topic}[${partition}]`,
        found.filter(({ offset }) => isKept(offset)),
        batches
          .flatMap(offsetsIn)
          .filter(isKept)
          .map(offset => ({ offset, key: 'k', value: String(offset) })),
      )
      if (batches.some(([from, to]) => from < start && start < to))
        this.cluster.count('import starts inside a batch')
      if (start > (batches.at(-1)?.[1] ?? 0)) this.cluster.count('import starts after its batches')
    }
    const { offsets } = await client.read('fetchOffsets', { group })
    checkEqual(
      `the committed offsets of ${topic}`,
      offsets.filter(each => each.topic === topic).map(({ offset }) => offset),
      source.map(({ end }) => end),
    )
    if (!this.waitsForOutcome) return
    checkFields(`the settings of ${topic}`, await client.read('describeTopic', { topic }), {
      config: configOf(lastVersion),
    })
  }

  private async cutOver(): Promise<void> {
    const { cluster, waitsForOutcome } = this
    const client = new ServiceClient(cluster, { waitsForOutcome })
    for (; this.current < lastVersion; this.current++) await this.copy(client, this.current)
    await this.copy(client, lastVersion)
    while (this.followed < lastVersion) await cluster.clock.sleep(20)
    await client.expectRejection('describeTopic', { topic: importedTopic }, 'UNKNOWN_TOPIC')
    await this.writeRow(client, lastVersion, true)
    const ends = this.at(lastVersion).map(({ end }) => end)
    await client.write('restoreState', commitRequest(restore, group, ends))
    const pastEnds = ends.map(end => end + 1)
    await client.write('restoreState', commitRequest(restore, group, pastEnds))
    this.isFinishing = true
    await client.write('finishRestore', { restore, topics: 1 })
    if (!cluster.isHealed) cluster.count('import during faults')
  }

  private async follow(): Promise<void> {
    const client = new ServiceClient(this.cluster, { waitsForOutcome: this.waitsForOutcome })
    for (let version = 0; await this.copy(client, version); version = this.current)
      this.followed = version
  }

  /** Copies a version, which may be outdated by then. @returns false if the import was finished before */
  private async copy(client: ServiceClient, version: number): Promise<boolean> {
    const { clock, count, rng } = this.cluster
    await clock.latency(this.pauseMsMax)
    if (version < this.acked) count('import of an outdated row')
    if (await this.writeRow(client, version, false)) return false
    const stored = await this.describe(client)
    for (const [partition, { start, batches }] of this.at(version).entries()) {
      const kept = batches.filter(([, to]) => to > start)
      let after = stored[partition] as number
      let at = Math.max(0, kept.filter(([, to]) => to <= after).length - rng.int(3))
      while (at < kept.length) {
        const spans = kept.slice(at, at + 1 + rng.int(4))
        const timestamp = Math.floor(clock.wall()) - rng.int(5000)
        const request = batchesRequest(restore, partition, after, spans, { timestamp })
        // A lagging broker does not know the topic yet.
        const { taken } = await client.write('restoreBatches', request, ['UNKNOWN_TOPIC'])
        if (Number(taken) > 0 && Number(taken) < spans.length)
          count('import of overlapping batches')
        after = spans.at(-1)?.[1] as number
        at += spans.length
      }
      if (rng.chance(0.5)) await this.readBack(client, partition, after)
    }
    return true
  }

  /** @returns whether the import is finished */
  private async writeRow(
    client: ServiceClient,
    version: number,
    isFinal: boolean,
  ): Promise<boolean> {
    const source = this.at(version)
    const ranges = source.map(({ start, end }): Span => [start, isFinal ? end : start])
    const leaderEpochs = source.map(({ leaderEpoch }) => leaderEpoch)
    const options = { config: configOf(version), leaderEpochs, copiedAt: version }
    const { done } = await client.write('importTopic', importRequest(restore, ranges, options))
    check(done === false || this.isFinishing, 'the import ended before finishRestore')
    this.acked = Math.max(this.acked, version)
    return done === true
  }

  /** Checks that the row is that of the newest version that was written. @returns each partition's next offset */
  private async describe(client: ServiceClient): Promise<readonly number[]> {
    const { acked } = this
    const [row] = (await client.read('describeRestore', { restore })).topics
    check(row?.source !== undefined, 'describeRestore lacks the import')
    const { copiedAt, leaderEpochs } = row.source
    check(copiedAt >= acked, `the import is at version ${copiedAt}, after ${acked} was written`)
    const ranges = unpackNumbers(row.ranges, 2 * partitionsMax)
    checkEqual(
      `the starts and leader epochs of version ${copiedAt}`,
      unpackNumbers(leaderEpochs, partitionsMax).map((epoch, i) => [ranges[2 * i], epoch]),
      this.at(copiedAt).map(({ start, leaderEpoch }) => [start, leaderEpoch]),
    )
    return unpackNumbers(row.next, partitionsMax)
  }

  /** The partition MUST have been copied up to `to`. */
  private async readBack(client: ServiceClient, partition: number, to: number): Promise<void> {
    const found: Span[] = []
    let appendTime = 0
    for (let from = 0; from < to; ) {
      const fields = { restore, partition, from, to }
      const page = await client.tryRead('readImport', fields, ['INVALID_REQUEST'])
      if (page === undefined) return check(this.isFinishing, 'an unfinished import is unreadable')
      for (const { offset, next, timestamp, batch } of parseItems(page.items, Infinity)) {
        const isIntact = Buffer.compare(batch, importedBatch([offset, next])) === 0
        check(isIntact, `the imported batch at ${offset} has other bytes`)
        // If all earlier batches were trimmed, nothing bounds the time.
        const isAfterTrim = page.start >= (found.at(-1)?.[1] ?? 0)
        check(isAfterTrim || timestamp >= appendTime, `the append time decreases at ${offset}`)
        appendTime = timestamp
        found.push([offset, next])
      }
      check(page.next > from, `a readImport from ${from} made no progress`)
      from = page.next
    }
    // Batches below the source's start may have been deleted or skipped.
    const { start, batches } = this.at(this.current)[partition] as SourcePartition
    checkEqual(
      `the imported batches of partition ${partition}`,
      found.filter(([, next]) => next > start),
      batches.filter(([, next]) => next > start && next <= to),
    )
  }

  private at(version: number): Version {
    return this.versions[version] as Version
  }
}
