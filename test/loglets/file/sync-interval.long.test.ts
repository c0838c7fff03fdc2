// File loglets that ack before they sync (`sync=…ms`): what a power failure may lose, and how recovery reports it. Any
// subset of the unsynced operations survives, torn at any sector.

import { describe, expect, it } from 'vitest'
import { type LogItem, type Loglet, type Position, position } from '../../../loglets/contract.ts'
import { crashDisk } from '../../simulation/crash.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { Process, type Rng } from '../../simulation/world.ts'
import { id, inWorld, registryOf } from './sim-registry.ts'

const specs = ['file,sync=50ms,segment.bytes=4096', 'striped:3:file,sync=50ms,segment.bytes=4096']

interface Acked {
  readonly at: number
  readonly bytes: Uint8Array
}

async function readAll(loglet: Loglet, tail: Position): Promise<LogItem[]> {
  const all: LogItem[] = []
  for (let at = 0; at < tail; ) {
    const items = await loglet.readNext(position(at), tail, 1 << 20)
    for (const item of items) {
      const start = item.kind === 'entry' ? item.position : item.from
      // A striped loglet returns thousands of gaps, and `expect` costs more than reading one.
      if (start !== at) expect.fail(`an item starts at ${start} instead of ${at}`)
      at = item.kind === 'entry' ? item.position + 1 : item.to
    }
    all.push(...items)
  }
  return all
}

/** Appends concurrently for a while; returns what was acked and how much of it was synced. */
async function write(
  loglet: Loglet,
  process: Process,
  rng: Rng,
  acked: Acked[],
): Promise<{ synced: number }> {
  const known = { synced: 0 }
  const writer = async (): Promise<void> => {
    while (process.alive) {
      const bytes = new Uint8Array(1 + rng.int(900)).fill(1 + rng.int(255))
      acked.push({ at: await loglet.append([bytes]), bytes })
      if (rng.chance(0.3)) await process.sleep(rng.next() * 10)
      if (rng.chance(0.02)) await process.sleep(300)
    }
  }
  const syncer = async (): Promise<void> => {
    while (process.alive) {
      await process.sleep(rng.next() * 100)
      const { length } = acked
      await loglet.sync?.()
      known.synced = Math.max(known.synced, length)
    }
  }
  for (const work of [writer(), writer(), syncer()]) work.catch(() => {})
  return known
}

/** Writes, loses power and recovers. Returns the number of lost entries. */
async function cutOnce(seed: number, spec: string): Promise<number> {
  let lost = 0
  await inWorld(seed, async world => {
    const { rng } = world
    const disk = new SimDisk()
    await disk.mkdir('loglets')
    const driver = new Process(world)
    const first = new Process(world)
    const loglet = await registryOf(disk, first, 'one').create(id, spec, {
      clock: first,
      random: rng,
    })
    const acked: Acked[] = []
    const known = await write(loglet, first, rng, acked)
    await driver.sleep(rng.next() * 400)
    first.kill()
    const { synced } = known
    const count = acked.length
    const mode = crashDisk(disk, rng)
    const isPowerCut = mode !== 'process only'
    // Recovery may lose power too, along with what it wrote.
    if (rng.chance(0.5)) {
      const short = new Process(world)
      const boot = isPowerCut ? 'two' : 'one'
      registryOf(disk, short, boot)
        .open(id, spec, { clock: short, random: rng })
        .catch(() => {})
      await driver.sleep(rng.next() * 12)
      short.kill()
      if (isPowerCut) crashDisk(disk, rng)
    }
    const second = new Process(world)
    const again = await registryOf(disk, second, isPowerCut ? 'three' : 'one').open(id, spec, {
      clock: second,
      random: rng,
    })
    const { tail, sealed, lostFrom } = await again.checkTail()
    expect(sealed).toBe(lostFrom !== undefined)
    const found = new Map<number, Uint8Array>()
    for (const item of await readAll(again, tail))
      if (item.kind === 'entry') found.set(item.position, item.bytes)
      else if (item.gap !== 'lost') expect.fail(`a gap of type ${item.gap} at ${item.from}`)
    acked.slice(0, count).forEach(({ at, bytes }, i) => {
      // The position is never reused: the next one assigned is past it, here or in the next segment.
      expect(at).toBeLessThan(tail)
      const entry = found.get(at)
      if (entry === undefined) {
        lost++
        expect(i, 'what was synced is there').toBeGreaterThanOrEqual(synced)
        expect(at).toBeGreaterThanOrEqual(lostFrom as number)
      } else expect(Buffer.compare(entry, bytes)).toBe(0)
    })
    if (!isPowerCut) expect(lostFrom).toBeUndefined()
    await again.close()
  })
  return lost
}

describe('a file loglet that syncs at an interval', () => {
  for (const spec of specs)
    it(`${spec} keeps what was synced, reports what it lost, and never reuses a position`, async () => {
      let lost = 0
      for (let seed = 1; seed <= 120; seed++)
        try {
          lost += await cutOnce(seed, spec)
        } catch (error) {
          throw new Error(`seed ${seed}: ${(error as Error).message}`, { cause: error })
        }
      // Otherwise the test proves nothing.
      expect(lost).toBeGreaterThan(50)
    })
})
