// The history window that nobody has chosen, on simulated storage and in simulated time.
//
// Areas: broker/core/maintenance

import { describe, expect, it } from 'vitest'
import type { Broker } from '../../../../../broker/broker.ts'
import type { BrokerSettings } from '../../../../../broker/core/engine/broker-options.ts'
import type { Command } from '../../../../../broker/core/state/commands.ts'
import type { Clock } from '../../../../../loglets/ports/ports.ts'
import { produce } from '../../../../simulation/full-disk-clients.ts'
import { machineOf } from '../../../../simulation/keyed-client.ts'
import { World } from '../../../../simulation/world.ts'
import { SimStandalone } from '../../host/health/sim-standalone.ts'
import { type SimBrokerOptions, SimBucket } from '../sim-bucket.ts'

const [mib, minuteMs, hourMs] = [1 << 20, 60_000, 3_600_000]
const diskBytes = 160 * mib
/** 5% of the disk. */
const budget = 8 * mib
const reclaimBytesMin = mib / 4
const cleaning = { reclaimBytesMin, retentionCheckIntervalMs: 1000 }
const value = 'x'.repeat(mib / 16)

class Operator {
  readonly broker: Broker
  readonly clock: Clock

  constructor(broker: Broker, clock: Clock) {
    this.broker = broker
    this.clock = clock
  }

  get window() {
    return this.broker.undo.describe()
  }

  get findings(): readonly string[] {
    return this.broker.health().findings.map(({ code }) => code)
  }

  get points() {
    return machineOf(this.broker).undo.points.all
  }

  /** The bytes that have been written from the position on. */
  bytesFrom(position: number): number {
    const { meter } = machineOf(this.broker)
    return meter.total - meter.estimateBelow(position)
  }

  get logBytes(): number {
    return this.bytesFrom(this.broker.describeLog().trim)
  }

  isRestorable(position: number): boolean {
    return (this.window.oldest?.position ?? Infinity) <= position
  }

  async create(topic: string, bytes: number, config: Record<string, string> = {}): Promise<number> {
    await this.propose({ type: 'createTopic', topic, partitions: 1, config, ifNotExists: true })
    const topicId = this.broker.topicByName(topic)?.id as number
    for (let written = 0; written < bytes; written += value.length)
      await this.propose(produce(topicId, value))
    return topicId
  }

  /** Deletes a new topic, and lets the cleaner run. @returns the position just before the deletion */
  async loseTopic(bytes: number, waitMs = 5000): Promise<number> {
    const topicId = await this.create('lost', bytes)
    const position = this.broker.applied
    await this.propose({ type: 'deleteTopic', topicId, event: { kind: 'deleteTopic' } })
    await this.clock.sleep(waitMs)
    return position
  }

  async setWindow(windowMs: number): Promise<void> {
    await this.broker.undo.setWindow({ windowMs }, { kind: 'setWindow' })
  }

  private async propose(command: Command): Promise<void> {
    expect(await this.broker.propose(command)).toMatchObject({ ok: true })
  }
}

function onDisk(
  test: (on: Operator, setup: SimStandalone) => Promise<void>,
  settings: Partial<BrokerSettings> = {},
): Promise<void> {
  const world = new World(1)
  const setup = new SimStandalone(world, { ...cleaning, ...settings }, diskBytes)
  const monitor = async (): Promise<void> => {
    for (;;) await setup.clock.sleep(1000).then(() => setup.dirs.refresh())
  }
  const main = async (): Promise<void> => {
    await setup.start()
    void monitor()
    await test(new Operator(setup.broker, setup.clock), setup)
  }
  return world.run(main, 4 * hourMs)
}

function onBackend(
  options: SimBrokerOptions,
  test: (on: Operator, bucket: SimBucket) => Promise<void>,
): Promise<void> {
  const bucket = new SimBucket()
  const main = async (): Promise<void> => {
    const { broker, process } = await bucket.start({
      ...options,
      settings: { historyMs: -1, ...options.settings },
    })
    await test(new Operator(broker, process), bucket)
  }
  return bucket.world.run(main, 4 * hourMs).finally(() => bucket.world.release())
}

/** Lets other programs take all of the disk but this fraction. */
async function leaveFree({ disk, clock }: SimStandalone, fraction: number): Promise<void> {
  disk.otherBytes += disk.freeBytes - fraction * diskBytes
  await clock.sleep(5000)
}

describe('on a disk, the default window', () => {
  it('keeps a deleted topic for an hour, and then frees it and writes nothing more', () =>
    onDisk(async on => {
      const position = await on.loseTopic(0.9 * budget, 59 * minuteMs)
      expect(on.isRestorable(position)).toBe(true)
      expect(on.window).toMatchObject({ windowMs: hourMs, isDefault: true, bytesMax: budget })
      expect(on.window.bytes).toBeGreaterThan(0.9 * budget)
      await on.clock.sleep(2 * minuteMs)
      expect(on.logBytes).toBeLessThan(reclaimBytesMin)
      const { applied } = on.broker
      await on.clock.sleep(hourMs + minuteMs)
      expect(on.broker.applied).toBe(applied)
    }))

  it('writes nothing while nothing is deleted', () =>
    onDisk(async on => {
      await on.create('kept', mib)
      const { applied } = on.broker
      await on.clock.sleep(hourMs + minuteMs)
      expect([on.broker.applied, on.points, on.isRestorable(0)]).toEqual([applied, [], true])
    }))

  it.each([
    ['no live records', 0],
    ['a record that stays', 1],
  ])('keeps more than half of its budget under steady deletions, with %s', (_, keptBytes) =>
    onDisk(async on => {
      await on.create('kept', keptBytes)
      for (let written = 0; written < 3 * budget; written += mib / 4) {
        await on.loseTopic(mib / 4, 2000)
        expect(on.window.bytes).toBeLessThanOrEqual(budget)
        expect(on.logBytes).toBeLessThan(budget + 3 * reclaimBytesMin)
        const restorable = on.bytesFrom(on.window.oldest?.position ?? on.broker.applied)
        expect(restorable).toBeGreaterThan(Math.min(written, budget / 2))
      }
      expect(on.findings).toEqual([])
    }),
  )

  it('frees a topic that exceeds its budget at once, without a finding, and covers the next mistake', () =>
    onDisk(async on => {
      const large = await on.loseTopic(1.1 * budget)
      expect([on.isRestorable(large), on.findings]).toEqual([false, []])
      expect(on.logBytes).toBeLessThan(reclaimBytesMin)
      expect(on.isRestorable(await on.loseTopic(budget / 2, minuteMs))).toBe(true)
    }))

  it('does not count what the log would keep anyway', () =>
    onDisk(async on => {
      await on.create('kept', 2 * budget)
      const position = await on.loseTopic(1.5 * budget, minuteMs)
      expect(on.isRestorable(position)).toBe(true)
      expect(on.window.bytes).toBeLessThan(reclaimBytesMin)
    }))

  it('delays a relocation that would end the history of a deletion that fits', () =>
    onDisk(async on => {
      await on.create('kept', budget / 2)
      const position = await on.loseTopic(0.8 * budget, 59 * minuteMs)
      expect(on.isRestorable(position)).toBe(true)
      await on.clock.sleep(2 * minuteMs)
      expect(on.broker.cleaning.relocatedBytes).toBeGreaterThan(0)
      expect(on.logBytes).toBeLessThan(budget)
    }))

  it('does not delay a relocation that frees more than its budget', () =>
    onDisk(async on => {
      await on.create('kept', budget / 2)
      await on.loseTopic(1.1 * budget)
      expect(on.logBytes).toBeLessThan(budget / 2 + reclaimBytesMin)
    }))

  it('takes nothing below 20% of free space, raises no finding, and resumes once there is space', () =>
    onDisk(async (on, setup) => {
      const older = await on.loseTopic(3 * mib)
      const newer = await on.loseTopic(3 * mib)
      await leaveFree(setup, 0.201)
      expect(on.isRestorable(older)).toBe(true)
      await leaveFree(setup, 0.19)
      expect([older, newer].map(each => on.isRestorable(each))).toEqual([false, true])
      expect(setup.disk.freeBytes).toBeGreaterThanOrEqual(0.2 * diskBytes)
      await leaveFree(setup, 0.15)
      expect(on.window).toMatchObject({ bytes: 0, bytesMax: 0 })
      expect(on.logBytes).toBeLessThan(reclaimBytesMin)
      expect(on.findings).not.toContain('HISTORY_SHORTENED')
      await leaveFree(setup, 0.5)
      expect(on.isRestorable(await on.loseTopic(3 * mib, minuteMs))).toBe(true)
    }))

  it('counts the restore points that stay in a long log after they have expired', () =>
    onDisk(
      async on => {
        // Large settings make a large state.
        for (let i = 0; i < 400; i++) await on.create(`topic-${i}`, 0, { a: 'x'.repeat(500) })
        const pointBytes = new Map<number, number>()
        await on.create('log', 4 * budget, { 'retention.bytes': String(4 * budget) })
        for (let written = 0; written < 8 * budget; written += mib) {
          await on.create('log', mib)
          await on.clock.sleep(3 * minuteMs)
          for (const { position, bytes } of on.points) pointBytes.set(position, bytes)
          const { lowestSeen } = on.broker['engine'].liveBatches
          const stored = [...pointBytes].filter(([position]) => position >= lowestSeen)
          const total = stored.reduce((sum, [, bytes]) => sum + bytes, 0)
          const deadBytes = on.logBytes - on.bytesFrom(lowestSeen)
          expect(total + deadBytes).toBeLessThan(1.1 * budget)
        }
        expect(on.isRestorable(on.broker.applied)).toBe(true)
      },
      { retentionCheckIntervalMs: 30_000 },
    ))

  it('gives way to a trim that an operator requests, and covers the next mistake', () =>
    onDisk(async on => {
      const position = await on.loseTopic(mib)
      expect(await on.broker.trimLog(position, false)).toBe(position)
      await on.clock.sleep(2000)
      expect(on.isRestorable(await on.loseTopic(mib, minuteMs))).toBe(true)
      expect(on.findings).toEqual([])
    }))

  it('is limited by erasure without a finding, and does not delay it', () =>
    onDisk(
      async on => {
        const position = await on.loseTopic(mib)
        expect(on.window).toMatchObject({ windowMs: 5 * minuteMs, isDefault: true })
        expect([on.isRestorable(position), on.findings]).toEqual([true, []])
        await on.clock.sleep(10 * minuteMs)
        expect(on.broker.describeLog().trim).toBeGreaterThan(position)
        expect(on.isRestorable(await on.loseTopic(mib, minuteMs))).toBe(true)
        expect(on.findings).toEqual([])
      },
      { logEraseIntervalMs: 10 * minuteMs },
    ))
})

describe('with tiered storage, the default window keeps a segment without live batches', () => {
  const tiering = { tierTo: 'blocks://bucket', tierAfterMs: 1000, logSizeTargetPercent: 100_000 }
  async function loseTieredTopic(on: Operator, bytes: number): Promise<number> {
    await on.create('kept', mib)
    await on.clock.sleep(minuteMs)
    await on.create('lost', bytes)
    await on.clock.sleep(minuteMs)
    return on.loseTopic(0, minuteMs)
  }
  const deletedSegments = ({ log }: SimStandalone): number =>
    log.chain.segments.filter(({ isTrimmed }) => isTrimmed).length

  it('for an hour', () =>
    onDisk(async (on, setup) => {
      const position = await loseTieredTopic(on, budget / 2)
      expect([on.isRestorable(position), deletedSegments(setup)]).toEqual([true, 0])
      expect(on.window.bytes).toBeGreaterThan(0.49 * budget)
      await on.clock.sleep(hourMs)
      expect(deletedSegments(setup)).toBeGreaterThan(0)
    }, tiering))

  it('only if it fits the budget', () =>
    onDisk(async (on, setup) => {
      await loseTieredTopic(on, 1.1 * budget)
      expect(deletedSegments(setup)).toBeGreaterThan(0)
      expect(on.isRestorable(on.broker.applied)).toBe(true)
    }, tiering))
})

describe('on a storage backend, the default window', () => {
  it('may take 1 GiB of a bucket', () =>
    onBackend({ settings: cleaning }, async on => {
      expect(on.isRestorable(await on.loseTopic(mib, minuteMs))).toBe(true)
      expect(on.window.bytesMax).toBe(1 << 30)
    }))

  it('may take 1 GiB of a large disk that has a mirror', () => {
    const world = new World(1)
    const setup = new SimStandalone(world, {}, 2 ** 40)
    return world.run(async () => {
      await setup.start()
      expect(setup.broker.undo.describe().bytesMax).toBe(Math.floor(2 ** 40 / 20))
      await setup.startMirror('primary')
      expect(setup.broker.undo.describe()).toMatchObject({
        bytesMax: 1 << 30,
        mirror: { windowMs: 0 },
      })
    }, minuteMs)
  })

  it('takes at most 16 MiB of a small store', () =>
    onBackend({ spec: 'etcd://store', settings: cleaning }, async on => {
      const older = await on.loseTopic(9 * mib)
      expect(on.isRestorable(older)).toBe(true)
      const newer = await on.loseTopic(9 * mib)
      expect([older, newer].map(each => on.isRestorable(each))).toEqual([false, true])
      expect(on.logBytes).toBeLessThan(16 * mib)
    }))

  it('makes no request for heartbeats', async () => {
    const countRequests = async (historyMs: number): Promise<number> => {
      let count = 0
      await onBackend({ settings: { historyMs, shared: true } }, async (on, bucket) => {
        await bucket.start({ nodeId: 'n2', settings: { historyMs, shared: true } })
        await on.clock.sleep(15 * minuteMs)
        count = bucket.requests.length
      })
      return count
    }
    expect(await countRequests(-1)).toBe(await countRequests(0))
  })
})

describe('a window that an operator has chosen', () => {
  it('has no budget, even if it is an hour too', () =>
    onDisk(
      async on => {
        expect(on.isRestorable(await on.loseTopic(2 * budget, minuteMs))).toBe(true)
        expect(on.window).not.toHaveProperty('isDefault')
      },
      { historyMs: hourMs },
    ))

  it('keeps nothing if the setting is 0', () =>
    onDisk(
      async on => {
        await on.loseTopic(mib)
        expect([on.window.windowMs, on.points]).toEqual([0, []])
        expect(on.logBytes).toBeLessThan(reclaimBytesMin)
      },
      { historyMs: 0 },
    ))

  it('frees the history of the default when it is set to 0', () =>
    onDisk(async on => {
      await on.loseTopic(mib)
      await on.setWindow(0)
      await on.loseTopic(mib)
      expect([on.window.windowMs, on.points]).toEqual([0, []])
      expect(on.logBytes).toBeLessThan(reclaimBytesMin)
    }))

  it('takes over what the default has, and does not report what that has dropped', () =>
    onDisk(async on => {
      for (let i = 0; i < 3; i++) await on.loseTopic(0.4 * budget)
      const position = await on.loseTopic(0.4 * budget)
      await on.setWindow(24 * hourMs)
      await on.loseTopic(2 * budget)
      expect([on.isRestorable(position), on.findings]).toEqual([true, []])
    }))

  it('reports the loss of history from before it was last set', () =>
    onDisk(async (on, setup) => {
      await on.setWindow(hourMs)
      const position = await on.loseTopic(budget, 5 * minuteMs)
      await on.setWindow(2 * hourMs)
      expect([on.isRestorable(position), on.findings]).toEqual([true, []])
      await leaveFree(setup, 0.17)
      await leaveFree(setup, 0.5)
      expect([on.isRestorable(position), on.findings]).toEqual([false, ['HISTORY_SHORTENED']])
      await on.setWindow(3 * hourMs)
      expect(on.findings).toEqual(['HISTORY_SHORTENED'])
      await on.setWindow(1000)
      expect(on.findings).toEqual([])
    }))

  it('does not report what had expired before it was made longer', () =>
    onDisk(async on => {
      await on.setWindow(minuteMs)
      const position = await on.loseTopic(mib, 3 * minuteMs)
      await on.setWindow(hourMs)
      expect([on.isRestorable(position), on.findings]).toEqual([false, []])
    }))
})
