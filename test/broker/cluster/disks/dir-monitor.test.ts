// One directory's verdicts, on a simulated disk whose peers respond as the test says.

import { expect, it } from 'vitest'
import { DirMonitor } from '../../../../broker/cluster/disks/dir-monitor.ts'
import { LogDir } from '../../../../loglets/file/log-dir.ts'
import { SimDevice } from '../../../simulation/sim-device.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { Process, World } from '../../../simulation/world.ts'

const idle = { utilization: 0, syncMs: 0, bytesPerSecond: 0 }

/** The other disks are idle, so that a load always triggers a probe. */
class Node {
  readonly files = new SimDisk()
  readonly device: SimDevice
  readonly monitor: DirMonitor
  peerBytesPerMs = 100
  peerProbes = 0
  isHung = false
  isLoaded = true
  delayMs = 0
  private readonly clock: Process

  constructor(world: World) {
    const clock = new Process(world)
    this.clock = clock
    this.device = new SimDevice(world)
    this.device.bytesPerMs = 100
    const disk = this.device.limit(
      clock.disk(
        this.files,
        () => 1,
        () => this.isHung,
      ),
      clock,
    )
    this.monitor = new DirMonitor(new LogDir({ id: 'a', path: '/a', disk, clock }), {
      clock,
      eventLoopDelayMs: () => this.delayMs,
      probePeers: async bytes => {
        this.peerProbes++
        const result = { ms: bytes / this.peerBytesPerMs, delayMs: 0 }
        return [result, result]
      },
    })
  }

  async write(): Promise<void> {
    const file = await this.monitor.dir.disk.open('log', { create: true })
    for (;;) {
      await (this.isLoaded ? file.write([new Uint8Array(8000)], 0) : this.clock.sleep(100))
      await file.datasync()
    }
  }

  async replay(): Promise<void> {
    this.device.isCold = true
    const file = await this.monitor.dir.disk.open('old', { create: true })
    const read = async (): Promise<void> => {
      for (;;) await file.read(0, 8000)
    }
    await Promise.all([read(), read(), read(), read()])
  }

  /** @returns the conditions that the disk has gone through */
  async runFor(ms: number): Promise<readonly string[]> {
    const { clock, monitor } = this
    const seen = [monitor.condition]
    for (const endsAt = clock.now() + ms; clock.now() < endsAt; await clock.sleep(500)) {
      monitor.measure()
      void monitor.check([monitor.load, idle, idle])
      if (seen.at(-1) !== monitor.condition) seen.push(monitor.condition)
    }
    return seen
  }
}

function simulate(test: (node: Node) => Promise<void>): Promise<void> {
  const world = new World(1)
  const node = new Node(world)
  return world.run(() => Promise.race([node.write(), test(node)]), 3_600_000)
}

it('a saturated disk that is as fast as the others is probed once, and stays healthy', () =>
  simulate(async node => {
    expect(await node.runFor(120_000)).toEqual(['healthy'])
    expect(node.peerProbes).toBe(1)
    expect(node.files.paths()).toEqual(['log'])
  }))

it.each([
  [40, ['healthy', 'slow']],
  [70, ['healthy']],
])('a saturated disk at %i%% of the speed of the others goes through %j', (speed, conditions) =>
  simulate(async node => {
    node.device.bytesPerMs = speed
    expect(await node.runFor(60_000)).toEqual(conditions)
  }),
)

it.each([
  [100, ['healthy']],
  [20, ['healthy', 'slow']],
])('a disk with %i bytes per ms that a replay saturates goes through %j', (speed, conditions) =>
  simulate(async node => {
    node.device.bytesPerMs = speed
    expect(await Promise.race([node.runFor(120_000), node.replay()])).toEqual(conditions)
  }),
)

it('a slow disk stays slow without a load, probes only itself, and recovers once it is fast', () =>
  simulate(async node => {
    node.device.bytesPerMs = 40
    await node.runFor(30_000)
    const { peerProbes } = node
    node.isLoaded = false
    expect(await node.runFor(120_000)).toEqual(['slow'])
    expect(node.peerProbes).toBe(peerProbes)
    node.device.bytesPerMs = 100
    expect(await node.runFor(70_000)).toEqual(['slow', 'suspect', 'healthy'])
  }))

it('a slow disk is still slow after a call that took as long as a hung one', () =>
  simulate(async node => {
    node.device.bytesPerMs = 40
    await node.runFor(30_000)
    node.isHung = true
    expect(await node.runFor(10_000)).toEqual(['slow', 'failed'])
    node.isHung = false
    expect(await node.runFor(60_000)).toEqual(['failed', 'slow'])
  }))

it('a delay of its own event loop does not make a disk slow', () =>
  simulate(async node => {
    node.device.syncMs = 600
    node.delayMs = 300
    expect(await node.runFor(60_000)).toEqual(['healthy'])
  }))

it('a hung disk has failed only if the other disks respond', () =>
  simulate(async node => {
    node.isHung = true
    node.peerBytesPerMs = 1
    expect(await node.runFor(30_000)).toEqual(['healthy'])
    node.peerBytesPerMs = 100
    expect(await node.runFor(3000)).toEqual(['healthy', 'failed'])
    node.isHung = false
    expect(await node.runFor(15_000)).toEqual(['failed', 'suspect', 'healthy'])
  }))
