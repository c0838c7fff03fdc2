// Short runs of the acceptance programs, with real processes. For the long runs, see each program's usage line.
//
// Areas: broker/core/engine, broker/kafka, broker/applications/jobs, client, loglets/file
// CI: timing

import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { canMount } from '../../support/can-mount.ts'
import { addPartitions, faultsOf } from './add-partitions.ts'
import { memoryUnderLoad, restartTime } from './bounded.ts'
import { directorySyncs } from './directory-sync.ts'
import { diskFull } from './disk-full.ts'
import { fsyncOrder, syncError } from './fsync-order.ts'
import { groupsLoad } from './groups-load.ts'
import { jobsChaos } from './jobs-chaos.ts'
import { kafkaChaos, kafkaViolations } from './kafka-chaos.ts'
import { kafkaPipelines } from './kafka-pipelines.ts'
import { killNine } from './kill-nine.ts'
import { queueChaos } from './queue-chaos.ts'
import { realInput } from './real-input.ts'
import { plot, retentionLoad } from './retention-load.ts'

const kcatWorks = spawnSync('kcat', ['-V']).status === 0
if (!kcatWorks && process.env.CI === 'true')
  throw new Error('CI must have kcat: apt-get install kcat')
const straceWorks = spawnSync('strace', ['-V']).status === 0
if (!straceWorks && process.env.CI === 'true')
  throw new Error('CI must have strace: apt-get install strace')

describe('producing and consuming real records', () => {
  it('loses, duplicates and reorders nothing across log switches', async () => {
    const report = await realInput(3, 6)
    expect(report).toMatchObject({
      consumed: 60_000,
      lost: 0,
      duplicate: 0,
      outOfOrder: 0,
      errors: [],
      exitCodes: { create: 0, produce: 0, consume: 0, broker: 0 },
    })
    expect(report.switchesWhileProducing).toBeGreaterThanOrEqual(4)
  })
})

describe('retention under load', () => {
  it('keeps disk usage below the bytes produced, and keeps all retained records', async () => {
    const bytes = 120e6
    const load = { bytes, boundBytes: bytes / 2, bytesPerSecond: bytes / 10, phaseMs: 5000 }
    const report = await retentionLoad(load)
    expect(report.readRecords).toBe(report.keptRecords)
    expect(report.keptRecords).toBeGreaterThan(1000)
    expect(report.relocatedBytes).toBeGreaterThan(0)
    expect(report.diskMaxBytes).toBeLessThan(0.8 * bytes)
    expect(plot(report)).toContain('polyline')
  })
})

describe('many groups and readers', () => {
  it('keep every committed offset, and leave nothing behind', async () => {
    const load = { groups: 30, members: 10, partitions: 20, seconds: 1, readers: 200 }
    const report = await groupsLoad(load)
    expect(report.faults).toEqual([])
    expect(report.commits.perSecond).toBeGreaterThan(0)
  })
})

describe('partitions added under load', () => {
  it('preserve per-key order for each consumer in a three-node cluster', async () => {
    const report = await addPartitions({ seconds: 8, rate: 1500 })
    expect(faultsOf(report)).toEqual([])
    expect(report.produced).toBeGreaterThan(5000)
    expect(report.inAddedShare).toBeGreaterThan(0.5)
  })
})

describe('jobs whose workers and nodes are killed', () => {
  it('have their effects once, or are listed as failed if they throw or crash', async () => {
    const { faults, ...report } = await jobsChaos(6000, 2)
    expect(Object.entries(faults).filter(([, count]) => count > 0)).toEqual([])
    expect(report).toMatchObject({ completed: 5938, failed: 62 })
    expect(report.crashesByJobs).toBeGreaterThanOrEqual(6)
  })
})

describe('a queue whose workers and nodes are killed', () => {
  it('processes or dead-letters each record exactly once', async () => {
    const report = await queueChaos(8)
    expect(report).toMatchObject({ lost: 0, duplicate: 0, impossible: 0 })
    expect(report.produced).toBeGreaterThan(300)
    expect(report.dead).toBeGreaterThan(0)
    expect(report.workerKills).toBeGreaterThan(1)
    expect(report.nodeKills).toBeGreaterThan(0)
  })
})

describe('Kafka clients while nodes are killed', () => {
  it('lose, duplicate and reorder nothing, and see transactions atomically', async () => {
    const report = await kafkaChaos(15, 1)
    expect(Object.entries(kafkaViolations(report)).filter(([, count]) => count > 0)).toEqual([])
    expect(report.kills).toBeGreaterThan(0)
    expect(report.switches).toBeGreaterThan(0)
    expect(report.transactions['commits']).toBeGreaterThan(0)
    expect(report.transactions['aborts']).toBeGreaterThan(0)
    expect(report.delivered).toBeGreaterThanOrEqual(report.acked)
  })
})

describe.skipIf(!kcatWorks)('many requests in flight to three nodes (needs kcat)', () => {
  it('are not resent by a stable client, and continue while one partition rejects writes', async () => {
    const { refused, steady } = await kafkaPipelines(4000)
    const good = { sent: 4000, lost: 0, duplicate: 0, reordered: 0, partitions: 6 }
    expect(steady).toEqual({ ...good, refused: 0, read: 4000 })
    expect(refused).toEqual({ ...good, refused: 23, read: 3977 })
  })
})

describe('kill -9', () => {
  it('keeps every acked record once and in order', async () => {
    const report = await killNine(4)
    expect(report).toMatchObject({
      lost: 0,
      duplicate: 0,
      outOfOrder: 0,
      phantom: 0,
      failedSends: 0,
    })
    expect(report.acked).toBeGreaterThan(0)
    expect(report.acked).toBe(report.attempted)
  })
})

describe.skipIf(!straceWorks)('fsync before ack (needs strace)', () => {
  it.each(['file', 'striped:2:file'])(
    'on %s no reply leaves before its sync returned',
    async loglet => {
      const report = await fsyncOrder(50, loglet)
      expect(report.violations).toEqual([])
      expect(report.covered).toBe(50)
    },
  )

  it('stops with exit code 1 after EIO, acks nothing more and keeps what was acked', async () => {
    const report = await syncError(30)
    expect(report.exitCode).toBe(1)
    expect(report.ackedBefore).toBeGreaterThan(0)
    expect(report.missing).toBe(0)
  })

  it('syncs the parent of every directory created on first start', async () => {
    const { made, unsynced } = await directorySyncs()
    expect(made).toEqual(
      expect.arrayContaining(['some', 'some/where/data', 'some/where/data/state/store']),
    )
    expect(unsynced).toEqual([])
  })

  it('also stops when the state store fails, and restarts from the synced data', async () => {
    const report = await syncError(4, 'state/store/data.mdb')
    expect(report.exitCode).toBe(1)
    expect(report.ackedBefore).toBeGreaterThan(0)
    expect(report.missing).toBe(0)
  })
})

describe.skipIf(!canMount)('a full disk (needs root, to mount a small tmpfs)', () => {
  it.each(['file', 'striped:2:file'])(
    'on %s refuses appends with STORAGE_FULL, loses nothing and resumes once space is free',
    async loglet => {
      const report = await diskFull(loglet)
      expect(report).toMatchObject({
        codes: ['STORAGE_FULL'],
        statuses: ['unavailable', 'ok'],
        lost: 0,
        traces: 0,
        ackedAfter: 20,
        exitCode: 0,
      })
      expect(report.readableWhileFull).toBe(report.ackedBefore)
    },
  )
})

describe.skipIf(!canMount)(
  'a full disk below the state store (needs root, to mount a small tmpfs)',
  () => {
    it('does not stop the process: store writes resume once space is free', async () => {
      // Commit often enough that some commits hit the full disk.
      const report = await diskFull('file', ['--state-commit-interval-ms', '5'])
      expect(report).toMatchObject({ lost: 0, traces: 0, ackedAfter: 20, exitCode: 0 })
    })
  },
)

describe('bounds', () => {
  it('memory stays bounded while traffic on many topics exceeds the caches', async () => {
    const report = await memoryUnderLoad(0.3, 100, 4)
    expect(report.gigabytes).toBeGreaterThanOrEqual(0.3)
    expect(report.rssAnonMaxMb).toBeLessThan(400)
  })

  it('restarts with many batches in the log', async () => {
    const report = await restartTime(20_000)
    expect(report.afterKillMs).toBeGreaterThan(0)
  })
})
