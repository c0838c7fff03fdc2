// One seeded run of a virtual log: appenders, readers waiting at the tail, two racing reconfigurers (one through a
// second client of the same loglets), copies of volatile segments, trims, loglets that fail partway, and crashes that
// lose unsynced data. Then the faults end, and the log must make progress.

import { type Segment } from '../../loglets/chain.ts'
import { LogletSealedError, type Lsn } from '../../loglets/contract.ts'
import { FileLogletProvider } from '../../loglets/file/file-provider.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { crashDisk } from './crash.ts'
import { expectAppendError, expectEvent } from './expected-errors.ts'
import { type Chaos, flakyErrors, SharedFlakyProvider } from './flaky.ts'
import { InvariantError, LogModel } from './log-model.ts'
import { chainLimitErrors } from './lowered-limits.ts'
import { SimDisk } from './sim-disk.ts'
import { sortedBy } from './sim-sorter.ts'
import { type Codes, Strict } from './strict.ts'
import { Process, World } from './world.ts'

export interface RunResult {
  readonly digest: string
  readonly events: number
  readonly states: ReadonlyMap<string, number>
}

const specs = [
  'file',
  'file,segment.bytes=4096',
  'striped:2:file,segment.bytes=4096',
  'striped:3:file',
  'striped:2:striped:2:file,segment.bytes=4096',
  'memory',
] as const
const appendErrors = [...flakyErrors, 'LOGLET_SEALED']
const healMs = 20_000
const runMs = 60_000
const text = new TextEncoder()

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function logScenario(seed: number): Promise<RunResult> {
  return runLog(seed, false)
}

/** The same, with sealed segments that are constantly relocated, or trimmed in the middle of the log. */
export function movesScenario(seed: number): Promise<RunResult> {
  return runLog(seed, true)
}

async function runLog(seed: number, moves: boolean): Promise<RunResult> {
  const world = new World(seed)
  const run = new LogRun(world, moves)
  await world.run(() => run.main(), runMs + healMs)
  for (const [state, count] of run.model.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.model.states }
}

export class LogRun {
  readonly model = new LogModel()
  private readonly world: World
  private readonly strict: Strict
  private readonly disk = new SimDisk()
  /** Drives the run; never dies. */
  private readonly driver: Process
  private readonly chaos: Chaos
  private process: Process
  private log: VirtualLog | undefined
  private clients: readonly VirtualLog[] = []
  private payloads = 0
  private readonly moves: boolean

  constructor(world: World, moves = false) {
    this.world = world
    this.strict = new Strict(world, state => this.model.reached(state))
    this.moves = moves
    this.driver = new Process(world)
    this.process = new Process(world)
    const { rng } = world
    this.chaos = {
      enabled: true,
      createFails: rng.pick([0, 0.05, 0.3]),
      sealFails: rng.pick([0, 0.1, 0.4]),
      ackLost: rng.pick([0, 0, 0.02]),
    }
  }

  async main(): Promise<void> {
    const { rng } = this.world
    await this.disk.mkdir('loglets')
    await this.disk.mkdir('metastore')
    await this.start()
    const crashes = rng.int(6)
    for (let crash = 0; crash <= crashes; crash++) {
      // Occasionally crash right after the start, when the disk holds only what recovery wrote.
      await this.driver.sleep(
        crash > 0 && rng.chance(0.4) ? rng.next() * 15 : 50 + rng.next() * 400,
      )
      if (crash < crashes) {
        this.crash()
        await this.driver.sleep(rng.next() * 20)
        await this.start()
      }
    }
    this.chaos.enabled = false
    await this.strict.within('appending and reading', healMs, this.heal())
  }

  /** Opens the log and starts all clients. Retries if an injected fault makes opening fail. */
  private async start(): Promise<void> {
    const { rng } = this.world
    const process = this.process
    const registry = this.registry(process)
    const metaStore = this.metaStore(process)
    const isChaotic = this.chaos.enabled
    const open = async (): Promise<VirtualLog> => {
      for (let tries = 1; ; tries++)
        try {
          // Opening must finish every partial seal; with enough stripes and faults it would never succeed.
          if (tries > 10) this.chaos.enabled = false
          const opened = await this.openLog(process, registry, metaStore)
          this.chaos.enabled = isChaotic
          return opened
        } catch (error) {
          this.strict.expect('open', flakyErrors, error)
          if (tries > 50) throw error
          await this.driver.sleep(5)
        }
    }
    const log = await open()
    // It copies as during a rolling upgrade, so segments alternate between both ways to store fillers.
    const other = await open()
    this.log = log
    this.clients = [log, other]
    const go = (task: () => Promise<void>): void => {
      task().catch(error => {
        if (process.alive) this.world.fail(error)
      })
    }
    for (const appending of [log, log, other]) go(() => this.appender(process, appending))
    for (const reading of [log, log, other]) go(() => this.reader(process, reading))
    for (const checking of [log, other]) go(() => this.tailChecker(process, checking))
    go(() => this.reconfigurer(process, log))
    go(() => this.reconfigurer(process, other))
    go(() => this.copier(process, log))
    if (rng.chance(0.5)) go(() => this.trimmer(process, log))
    if (!this.moves) return
    go(() => this.mover(process, log, flakyErrors))
    go(() => this.mover(process, other, flakyErrors))
  }

  private registry(process: Process): LogletRegistry {
    const { rng } = this.world
    const disk = process.disk(this.disk, () => 2)
    return new LogletRegistry([
      new SharedFlakyProvider(
        new FileLogletProvider({
          disk,
          root: 'loglets',
          ...sortedBy(this.world, process, disk),
          clock: process,
          onFatal: error => {
            if (process.alive) this.world.fail(error)
          },
        }),
        this.chaos,
        rng,
      ),
      new SharedFlakyProvider(new MemoryLogletProvider({ bytesMax: 1 << 20 }), this.chaos, rng),
    ])
  }

  /** One metastore for all clients of a process, as its contract requires. */
  private metaStore(process: Process): FileMetaStore {
    return new FileMetaStore({ disk: process.disk(this.disk, () => 2), dir: 'metastore' })
  }

  private async openLog(
    process: Process,
    registry: LogletRegistry,
    metaStore: MetaStore,
  ): Promise<VirtualLog> {
    const log = await VirtualLog.open({
      metaStore,
      registry,
      clock: process,
      random: this.world.rng,
      initialSpec: 'striped:2:file',
      sealTakeoverMs: 30,
      onEvent: event => {
        if (!process.alive) return
        expectEvent(this.strict, flakyErrors, event)
        if (event.type === 'modified') this.checkCopy(event.to)
        this.model.reached(
          event.type === 'cas'
            ? `cas ${event.outcome}`
            : event.type === 'reconfigured'
              ? `reconfigured ${event.outcome} ${event.reason}`
              : event.type,
        )
      },
    })
    this.model.chain(log.chain)
    log.onChain(chain => {
      if (!process.alive) return
      try {
        this.model.chain(chain ?? log.chain)
      } catch (error) {
        this.world.fail(error)
      }
    })
    return log
  }

  private checkCopy({ index, holes = [], fillerMarker }: Segment): void {
    if (fillerMarker !== undefined) this.model.reached('copied with a filler marker')
    if (holes.some(({ gap }) => gap === 'filler')) {
      this.world.fail(new InvariantError(`the copy of segment ${index} lists fillers in the chain`))
    }
  }

  private crash(): void {
    const { rng } = this.world
    this.process.kill()
    this.forgetVolatile()
    this.model.reached(`crash: ${crashDisk(this.disk, rng)}`)
    this.process = new Process(this.world)
  }

  /** Forgets the ranges that any client of the process knew to be volatile; one client may be ahead of the other. */
  private forgetVolatile(): void {
    for (const log of this.clients)
      for (const segment of log.volatileSegments())
        this.model.forget(segment.start, segment.end ?? segment.start + 2 ** 32)
  }

  private async appender(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    while (process.alive) {
      const payload = `p${this.payloads++}`
      const entry = [text.encode(payload), new Uint8Array(rng.int(rng.pick([10, 1500])))]
      for (let sent = false; !sent; ) {
        const before = this.model.attempt(payload)
        try {
          const { lsn, segmentIndex } = await log.append(entry)
          this.model.ack(payload, lsn, segmentIndex, before)
          this.world.trace(`ack ${payload} ${lsn}`)
          sent = true
        } catch (error) {
          expectAppendError(this.strict, appendErrors, error)
          if (error.cause instanceof LogletSealedError) await log.waitWritable(error.segmentIndex)
          else if (error.outcome === 'refused') {
            this.model.refuse(payload)
            sent = true
          } else await process.sleep(2)
          // An unknown append is not resent with the same payload: both copies would be legal, and could hide a lost
          // one.
          if (error.outcome === 'unknown') sent = true
          else if (!sent) this.model.refuse(payload)
          if (!sent) break
        }
      }
      await process.sleep(rng.next() * 4)
    }
  }

  private async reader(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    let next: number = log.trimPoint
    while (process.alive) {
      const items = await this.attempt('read', process, async () => {
        const tail = await log.waitTail(next as Lsn)
        return log.readNext(next as Lsn, tail, rng.pick([1, 500, 100_000]))
      })
      for (const item of items ?? []) {
        if (item.kind === 'entry') {
          this.model.read(item.lsn, payloadOf(item.bytes))
          this.expectNext(item.lsn, next)
          next = item.lsn + 1
        } else {
          this.expectNext(item.from, next)
          this.model.gap(item.gap, item.from, item.to)
          next = item.to
        }
      }
      if (rng.chance(0.2)) await process.sleep(rng.next() * 20)
    }
  }

  /** Returns undefined, after a pause, if an injected fault made the call fail. */
  private async attempt<T>(
    name: string,
    process: Process,
    call: () => Promise<T>,
  ): Promise<T | undefined> {
    const result = await this.strict.call(name, this.chaos.enabled ? flakyErrors : [], call)
    if (result === undefined) await process.sleep(3)
    return result
  }

  private expectNext(at: number, next: number): void {
    if (at !== next) throw new InvariantError(`reader was given ${at}, expected ${next}`)
  }

  private async tailChecker(process: Process, log: VirtualLog): Promise<void> {
    while (process.alive) {
      const began = this.model.beginTail()
      const tail = await this.attempt('checkTail', process, () => log.checkTail())
      if (tail !== undefined) this.model.tail(tail, began)
      await process.sleep(this.world.rng.next() * 15)
    }
  }

  private async reconfigurer(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    while (process.alive) {
      await process.sleep(rng.next() * 60)
      const last = log.chain.segments.at(-1)
      if (last === undefined) continue
      await this.strict.call(
        'reconfigure',
        [...flakyErrors, ...chainLimitErrors('CHAIN_FULL')],
        async () => {
          await log.reconfigure(last.index, rng.pick(specs), 'operator')
        },
      )
    }
  }

  private async copier(process: Process, log: VirtualLog): Promise<void> {
    while (process.alive) {
      await process.sleep(this.world.rng.next() * 50)
      const lost = new Set(log.lostSegments().map(s => s.index))
      const segment = log.volatileSegments().find(s => s.end !== undefined && !lost.has(s.index))
      if (segment === undefined) continue
      await this.strict.call('copy', flakyErrors, async () => {
        await log.modify(segment.index, 'file')
      })
    }
  }

  /** Relocates or trims a random sealed segment. */
  private async mover(process: Process, log: VirtualLog, errors: Codes): Promise<void> {
    const { rng } = this.world
    while (process.alive) {
      await process.sleep(rng.next() * 40)
      const lost = new Set(log.lostSegments().map(s => s.index))
      const sealed = log.chain.segments.filter(s => s.end !== undefined && !lost.has(s.index))
      if (sealed.length === 0) continue
      const { index, start, end = start } = rng.pick(sealed)
      const isTrimmed = rng.chance(0.3)
      if (isTrimmed) this.model.discard(start, end)
      await this.strict.call('move', errors, async () => {
        const { installed } = await log.modify(index, rng.pick(specs.slice(0, -1)), { isTrimmed })
        this.model.reached(`${isTrimmed ? 'given up' : 'moved'} ${installed}`)
      })
    }
  }

  private async trimmer(process: Process, log: VirtualLog): Promise<void> {
    const { rng } = this.world
    while (process.alive) {
      await process.sleep(100 + rng.next() * 200)
      const tail = await this.attempt('checkTail', process, () => log.checkTail())
      if (tail === undefined) continue
      const before = Math.max(
        log.trimPoint,
        Math.floor(log.trimPoint + (tail - log.trimPoint) * rng.next() * 0.5),
      )
      this.model.trim(before)
      await this.strict.call('trim', flakyErrors, async () => {
        await log.prefixTrim(before as Lsn)
        await log.truncate()
      })
    }
  }

  /** Few moves finish between two crashes. Without faults, each must succeed. */
  private async moveTwice(log: VirtualLog): Promise<void> {
    const { rng } = this.world
    const lost = log.lostSegments()
    const sealed = log.chain.segments
      .filter(s => s.end !== undefined && !lost.includes(s))
      .slice(0, 2)
    for (const { index } of [...sealed, ...sealed]) {
      const { installed } = await log.modify(index, rng.pick(specs.slice(0, -1)))
      if (!installed) throw new InvariantError(`segment ${index} was not moved`)
    }
  }

  /** Invariant 10: once the faults end, appends and a full read finish in bounded time. */
  private async heal(): Promise<void> {
    const { driver } = this
    // One more crash in half of the runs, so that what is read at the end is what the disk holds.
    if (this.world.rng.chance(0.5)) {
      this.crash()
      await this.start()
    }
    const log = this.log as VirtualLog
    for (let done = 0; done < 5; ) {
      const payload = `p${this.payloads++}`
      const before = this.model.attempt(payload)
      try {
        const { lsn, segmentIndex } = await log.append([text.encode(payload)])
        this.model.ack(payload, lsn, segmentIndex, before)
        done++
      } catch (error) {
        expectAppendError(this.strict, appendErrors, error)
        if (error.outcome === 'refused') this.model.refuse(payload)
        if (error.cause instanceof LogletSealedError) await log.waitWritable(error.segmentIndex)
        else await driver.sleep(10)
      }
    }
    this.process.kill()
    const registry = this.registry((this.process = new Process(this.world)))
    this.disk.crash(() => 'all')
    this.forgetVolatile()
    const last = await this.openLog(this.process, registry, this.metaStore(this.process))
    if (this.moves) await this.moveTwice(last)
    const tail = await last.checkTail()
    const readable = new Map<number, string>()
    for (let at: number = last.trimPoint; at < tail; )
      for (const item of await last.readNext(at as Lsn, tail, 1 << 20))
        if (item.kind === 'entry') {
          this.model.read(item.lsn, payloadOf(item.bytes))
          readable.set(item.lsn, payloadOf(item.bytes))
          at = item.lsn + 1
        } else {
          this.model.gap(item.gap, item.from, item.to)
          at = item.to
        }
    this.model.finish(readable)
  }
}

/** Payloads are text followed by zeros. */
function payloadOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0)
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end))
}
