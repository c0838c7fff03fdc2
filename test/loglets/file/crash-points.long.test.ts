// Every crash point of a file loglet. A script of eight appends, a roll, a seal, a trim and a reopen is stopped before
// each of its disk operations. Every subset of the unsynced operations survives (many seeded subsets when there are
// more than six), and the last write is torn at every sector and in subsets of its sectors. The recovered state must be
// legal. Recovery itself is also crashed at each of its operations.

import { describe, expect, it } from 'vitest'
import { type Loglet, LogletLostError, type Position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { type Keep, SimDisk, sectorBytes } from '../../simulation/sim-disk.ts'
import { Rng } from '../../simulation/world.ts'

const id = '000001-abcdef'
const params = { kind: 'file', options: { 'segment.bytes': '4096' } }

/** What the caller has observed at some point in the script. */
interface Observed {
  created: boolean
  /** The submitted entries, by position. */
  attempted: Uint8Array[]
  acked: number
  sealAttempted: boolean
  sealed: boolean
  trimAttempted: number
}

interface CrashPoint {
  readonly disk: SimDisk
  readonly known: Observed
}

/** A frozen clock, so that idle work never starts. */
const frozenClock: Clock = {
  now: () => 0,
  wall: () => 0,
  sleep: (_ms, signal) =>
    new Promise((_resolve, reject) => {
      signal?.addEventListener('abort', () => reject(signal.reason as Error), { once: true })
    }),
}

function provider(disk: SimDisk): FileLogletProvider {
  return new FileLogletProvider({ disk, root: 'loglets', clock: frozenClock })
}

interface Step {
  (loglet: Loglet, known: Observed, disk: SimDisk): Promise<Loglet | void>
}

const append =
  (bytes: number): Step =>
  async (loglet, known) => {
    const entry = new Uint8Array(bytes).fill(known.attempted.length + 1)
    known.attempted.push(entry)
    await loglet.append([entry.subarray(0, 10), entry.subarray(10)])
    known.acked = known.attempted.length
  }

/** Two appends of one group. */
const appendTwo: Step = async (loglet, known, disk) => {
  await Promise.all([append(300)(loglet, known, disk), append(700)(loglet, known, disk)])
}

const seal: Step = async (loglet, known) => {
  known.sealAttempted = true
  await loglet.seal()
  known.sealed = true
}

const trim: Step = async (loglet, known) => {
  known.trimAttempted = 4
  await loglet.prefixTrim(4 as Position)
}

const reopen: Step = async (loglet, _known, disk) => {
  await loglet.close()
  return provider(disk).open(id, params)
}

const scripts: Readonly<Record<string, readonly Step[]>> = {
  'eight appends over two files': [
    append(100),
    append(900),
    appendTwo,
    append(1500),
    append(1300),
    append(40),
    append(1),
  ],
  'with a seal': [
    append(600),
    append(600),
    appendTwo,
    append(1500),
    append(1500),
    append(40),
    append(1),
    seal,
  ],
  'with a trim': [
    append(900),
    append(900),
    appendTwo,
    append(1500),
    append(1500),
    trim,
    append(40),
    append(1),
  ],
  // With O_DSYNC, the fourth append writes 1,820 zeros. The next ones are inside them, and across their end.
  'with preallocated zeros': [
    append(700),
    append(500),
    append(500),
    append(100),
    appendTwo,
    append(800),
    append(1),
    reopen,
    append(1),
  ],
  'closed and opened in between': [
    append(500),
    reopen,
    appendTwo,
    append(1500),
    append(1500),
    reopen,
    append(40),
    append(1),
    append(7),
  ],
}

/** Runs the script once and keeps a copy of the disk before each of its operations, and one after the last. */
async function crashPoints(
  steps: readonly Step[],
  hasDurableWrites: boolean,
): Promise<CrashPoint[]> {
  const disk = Object.assign(new SimDisk(), { hasDurableWrites })
  await disk.mkdir('loglets')
  const known: Observed = {
    created: false,
    attempted: [],
    acked: 0,
    sealAttempted: false,
    sealed: false,
    trimAttempted: 0,
  }
  const points: CrashPoint[] = []
  const keep = (): void => {
    points.push({ disk: disk.fork(), known: { ...known, attempted: [...known.attempted] } })
  }
  disk.onOperation = keep
  let loglet: Loglet = await provider(disk).create(id, params)
  known.created = true
  for (const step of steps) loglet = (await step(loglet, known, disk)) ?? loglet
  keep()
  disk.onOperation = () => {}
  await loglet.close()
  return points
}

/** Every state that this disk may have after a power failure now. */
function* outcomes(disk: SimDisk, rng: Rng): Generator<SimDisk> {
  const ops = disk.unsynced()
  const cut = (keep: (index: number) => Keep): SimDisk => {
    const copy = disk.fork()
    copy.crash((_op, index) => keep(index))
    return copy
  }
  if (ops.length <= 6)
    for (let bits = 0; bits < 2 ** ops.length; bits++)
      yield cut(i => ((bits >> i) & 1 ? 'all' : 'none'))
  else {
    yield cut(() => 'none')
    yield cut(() => 'all')
    for (let n = 0; n < 64; n++) yield cut(() => (rng.chance(0.5) ? 'all' : 'none'))
  }
  const last = ops.findLastIndex(op => op.kind === 'write')
  if (last < 0) return
  const length = ops[last]?.length ?? 0
  for (let bytes = sectorBytes; bytes < length; bytes += sectorBytes)
    yield cut(i => (i === last ? bytes : 'all'))
  const sectors = Math.ceil(length / sectorBytes)
  const subsets = sectors <= 5 ? 2 ** sectors : 48
  for (let n = 1; n < subsets; n++) {
    const kept = Array.from({ length: sectors }, (_, i) =>
      sectors <= 5 ? ((n >> i) & 1) === 1 : rng.chance(0.5),
    )
    yield cut(i => (i === last ? kept : 'all'))
  }
}

/** Recovers the disk and compares it with what the caller observed. */
async function check(disk: SimDisk, known: Observed): Promise<void> {
  let loglet: Loglet
  try {
    loglet = await provider(disk).open(id, params)
  } catch (error) {
    // Only a loglet whose creation was never acknowledged may be absent.
    expect(error).toBeInstanceOf(LogletLostError)
    expect(known.created).toBe(false)
    return
  }
  const { tail, sealed } = await loglet.checkTail()
  expect(tail).toBeGreaterThanOrEqual(known.acked)
  expect(tail).toBeLessThanOrEqual(known.attempted.length)
  if (known.sealed) expect(sealed).toBe(true)
  if (!known.sealAttempted) expect(sealed).toBe(false)
  await expectContent(loglet, tail, known)
  if (!sealed) {
    const entry = Uint8Array.of(1, 2, 3)
    expect(await loglet.append([entry])).toBe(tail)
    const [item] = await loglet.readNext(tail, (tail + 1) as Position, 1)
    expect(item).toMatchObject({ kind: 'entry', bytes: entry })
  }
  await loglet.close()
}

async function expectContent(loglet: Loglet, tail: number, known: Observed): Promise<void> {
  for (let at = 0; at < tail; ) {
    const items = await loglet.readNext(at as Position, tail as Position, 1 << 20)
    expect(items.length).toBeGreaterThan(0)
    for (const item of items) {
      if (item.kind === 'gap') {
        expect(item.from).toBe(at)
        expect(item.gap).toBe('trimmed')
        expect(item.to).toBeLessThanOrEqual(known.trimAttempted)
        at = item.to
      } else {
        expect(item.position).toBe(at)
        expect(Buffer.compare(item.bytes, known.attempted[at] as Uint8Array)).toBe(0)
        at++
      }
    }
  }
}

/** Copies of a disk before each operation of its recovery. */
async function recoveryPoints(disk: SimDisk): Promise<SimDisk[]> {
  const points: SimDisk[] = []
  const running = disk.fork()
  running.onOperation = () => points.push(running.fork())
  try {
    const loglet = await provider(running).open(id, params)
    running.onOperation = () => {}
    await loglet.close()
  } catch (error) {
    expect(error).toBeInstanceOf(LogletLostError)
  }
  return points
}

describe.each([false, true])('a file loglet recovers to a legal state (O_DSYNC: %s)', isDsync => {
  for (const [name, steps] of Object.entries(scripts))
    it(`at every crash point of ${name}`, async () => {
      const rng = new Rng(7)
      const points = await crashPoints(steps, isDsync)
      let states = 0
      let recoveries = 0
      for (const { disk, known } of points)
        for (const crashed of outcomes(disk, rng)) {
          states++
          await check(crashed.fork(), known)
          for (const during of await recoveryPoints(crashed)) {
            for (const keep of ['none', 'all'] as const) {
              const again = during.fork()
              again.crash(() => keep)
              recoveries++
              await check(again, known)
            }
          }
        }
      console.log(
        `${name}: ${points.length} crash points, ${states} states, ${recoveries} crashes of a recovery`,
      )
      expect(points.length).toBeGreaterThan(20)
      expect(states).toBeGreaterThan(points.length)
      expect(recoveries).toBeGreaterThan(0)
    })

  for (const [name, steps] of Object.entries(scripts))
    it(`when the process dies at every point of ${name}, restarts, and then loses power`, async () => {
      const rng = new Rng(8)
      let states = 0
      for (const { disk, known } of await crashPoints(steps, isDsync)) {
        // Only the process died: the new one sees everything that was written, synced or not.
        const survivor = disk.fork()
        let loglet: Loglet
        try {
          loglet = await provider(survivor).open(id, params)
        } catch (error) {
          expect(error).toBeInstanceOf(LogletLostError)
          expect(known.created).toBe(false)
          continue
        }
        const { tail, sealed } = await loglet.checkTail()
        const seen: Observed = {
          ...known,
          acked: tail,
          attempted: known.attempted.slice(0, tail),
          sealed,
          sealAttempted: sealed,
        }
        const cut = async (): Promise<void> => {
          for (const crashed of outcomes(survivor, rng)) {
            states++
            await check(crashed, seen)
          }
        }
        // A reported state must survive a power failure, whether now or after more appends.
        await cut()
        if (!sealed)
          for (let n = 0; n < 2; n++) {
            await append(700)(loglet, seen, survivor)
            await cut()
          }
        await loglet.close()
      }
      expect(states).toBeGreaterThan(0)
    })
})
