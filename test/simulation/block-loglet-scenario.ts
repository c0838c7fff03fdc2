// One seeded run of a single loglet in an object store, used by several processes concurrently. They append, read and
// trim far more than they retain, and are paused for longer than it takes to delete trimmed objects. In the end one
// seals and removes the loglet while others are still paused; nothing that they write afterwards may be acked.
//
// With a sequencer, readers get heads and slices from it across a network that is cut at times. One writer may be
// unknown to the others.

import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { type EntryItem, type Loglet, LogletError, position } from '../../loglets/contract.ts'
import { headOf, headPrefixBytes, writeHeadPrefix } from '../../loglets/entry-head.ts'
import { readEntries } from '../../loglets/read-entries.ts'
import { splitAnywhere } from '../support/loglets/block/split-anywhere.ts'
import { InvariantError, LogModel } from './log-model.ts'
import type { RunResult } from './log-scenario.ts'
import { SimBlockStore, type StoreFaults, storeOf } from './sim-block-store.ts'
import { SimNet } from './sim-net.ts'
import { type Codes, Strict } from './strict.ts'
import { Process, World } from './world.ts'

const id = '000000-abcdef'
const healMs = 60_000
const untilMs = 200_000
const text = new TextEncoder()
/** An entry is its payload, padded with zeros, then usually a head, then a body. */
const headOffset = 8

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export async function blockLogletScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const run = new LogletRun(world)
  await world.run(() => run.main(), untilMs)
  for (const [state, count] of run.model.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.model.states }
}

interface Node {
  readonly name: string
  process: Process
  incarnation: number
  loglet: Loglet | undefined
}

class LogletRun {
  readonly model = new LogModel()
  private readonly world: World
  private readonly strict: Strict
  private readonly driver: Process
  private readonly store: SimBlockStore
  private readonly faults: StoreFaults
  private readonly net: SimNet
  private readonly nodes: readonly Node[]
  private readonly graceMs: number
  private readonly isSequenced: boolean
  /** A node that is not a member, and writes directly. */
  private readonly stranger: string | undefined
  private readonly flushMs: number | undefined
  private readonly bodyBytesMax: number
  private readonly params = { kind: 'blocks', options: {}, address: 'sim', placement: 'n1' }
  private chaotic = true
  private payloads = 0
  private readonly positions = new Map<string, number>()
  private readonly entries = new Map<string, Uint8Array>()
  private sealedAt: number | undefined
  private isRemoving = false
  private removed = false

  constructor(world: World) {
    const { rng } = world
    this.world = world
    this.strict = new Strict(world, state => this.model.reached(state))
    this.driver = new Process(world)
    this.store = new SimBlockStore({
      blockBytes: rng.pick([100, 1000, 10_000]),
      parallel: rng.pick([1, 3, 8]),
    })
    this.faults = {
      refused: rng.pick([0, 0.02, 0.1]),
      lost: rng.pick([0, 0.02, 0.1]),
      late: rng.pick([0, 0.05, 0.2]),
      lateMs: rng.pick([50, 500, 3000]),
      delayMs: rng.pick([0.5, 2, 10]),
    }
    this.graceMs = rng.pick([30, 100, 400])
    this.isSequenced = rng.chance(0.6)
    this.stranger = rng.pick([undefined, 'n1', 'n2'])
    this.flushMs = rng.pick([undefined, undefined, 10, 60])
    this.bodyBytesMax = rng.pick([200, 200, 1500])
    this.net = new SimNet(world, { drop: rng.pick([0, 0.05]), duplicate: 0.05, delayMs: 1 })
    this.nodes = Array.from({ length: 2 + rng.int(3) }, (_, i) => ({
      name: `n${i + 1}`,
      process: new Process(world),
      incarnation: 0,
      loglet: undefined,
    }))
  }

  async main(): Promise<void> {
    const { rng } = this.world
    await this.make()
    for (const node of this.nodes) this.start(node)
    for (let rounds = rng.int(8); rounds > 0; rounds--) {
      await this.driver.sleep(rng.next() * 300)
      await this.mischief()
    }
    const sleeper = rng.chance(0.5) ? rng.pick(this.nodes) : undefined
    sleeper?.process.pause()
    this.chaotic = false
    Object.assign(this.faults, { refused: 0, lost: 0, late: 0, delayMs: 0.5 })
    this.store.bytesMax = undefined
    this.net.heal()
    const awake = this.nodes.filter(node => node !== sleeper)
    const wakesEarly = rng.chance(0.5)
    await this.strict.within('sealing', healMs, this.seal(awake))
    if (wakesEarly) await this.wake(sleeper)
    await this.strict.within('removing', healMs, this.remove(awake))
    if (!wakesEarly) await this.wake(sleeper)
  }

  /** Resumes a paused node: its pending operations continue, and it appends as if nothing had happened. */
  private async wake(sleeper: Node | undefined): Promise<void> {
    sleeper?.process.resume()
    if (sleeper?.loglet !== undefined)
      await this.strict.within('an append after the pause', healMs, this.append(sleeper.loglet))
  }

  /** With faults disabled, every node appends; then the loglet is sealed, read to its end, and often trimmed. */
  private async seal(awake: readonly Node[]): Promise<void> {
    const { model, driver, world } = this
    for (const node of awake)
      for (let done = 0; done < 2; )
        if (node.loglet !== undefined && (await this.append(node.loglet))) done++
        else await driver.sleep(10)
    const { loglet } = world.rng.pick(awake) as Node & { loglet: Loglet }
    // Every node learns of every append without asking.
    const last = position((await loglet.checkTail()).tail - 1)
    for (const node of awake) await node.loglet?.waitTail(last)
    await loglet.seal()
    const { tail, sealed } = await loglet.checkTail()
    if (!sealed) throw new InvariantError('it is not sealed after a seal')
    this.noteSealed(tail)
    const readable = new Map<number, string>()
    for (const { loglet: other } of awake)
      for (let at = 0; at < tail; )
        for (const item of await (other as Loglet).readNext(position(at), tail, 5000)) {
          if (item.kind === 'entry') {
            this.read(item)
            readable.set(item.position, payloadOf(item.bytes))
          } else model.gap(item.gap, item.from, item.to)
          at = item.kind === 'entry' ? item.position + 1 : item.to
        }
    model.finish(readable, tail)
    if (world.rng.chance(0.3)) return
    model.trim(tail)
    await loglet.prefixTrim(tail)
    await driver.sleep(3 * this.graceMs)
  }

  private async remove(awake: readonly Node[]): Promise<void> {
    const node = this.world.rng.pick(awake)
    this.isRemoving = true
    await this.provider(node, node.process).remove(id, this.params)
    this.removed = true
    const left = [...this.store.objects.keys()].filter(key => key !== `${id}/m/0`)
    // Blocks and marks may still arrive from paused nodes or from delayed requests.
    if (left.length > 20) throw new InvariantError(`left after the removal: ${left.join(' ')}`)
  }

  private provider(node: Node, process: Process): BlockLogletProvider<string> {
    const { world, store, faults, graceMs, net, nodes } = this
    const { name: self, incarnation } = node
    const sequencing = {
      net: net.endpoint(self, process),
      self,
      incarnation: `${incarnation}`,
      members: () =>
        nodes
          .filter(other => other.process.alive && other.name !== this.stranger)
          .map(other => ({ node: other.name, incarnation: `${other.incarnation}` })),
    }
    return new BlockLogletProvider({
      kind: 'blocks',
      scope: 'cluster',
      parse: address => address,
      open: () => storeOf(world, process, store, faults),
      clock: process,
      random: world.rng,
      graceMs,
      cacheBytesMax: world.rng.pick([500, 5000, 1 << 20]),
      flushMsOf: () => this.flushMs,
      writesHeads: true,
      // Both formats alternate in one loglet.
      split: entry => (this.payloads % 3 === 0 ? [] : splitAnywhere(entry)),
      ...(this.isSequenced && self !== this.stranger ? { sequencing } : {}),
    })
  }

  private async make(): Promise<void> {
    for (;;)
      try {
        const { driver } = this
        const node = { name: 'n0', process: driver, incarnation: 0, loglet: undefined }
        await (await this.provider(node, driver).create(id, this.params)).close()
        return
      } catch (error) {
        this.strict.expect('create', ['LOGLET_UNAVAILABLE'], error)
        // It is unknown whether the loglet was created.
        if (this.store.objects.size > 0) return
      }
  }

  private start(node: Node): void {
    const process = new Process(this.world)
    node.process = process
    node.incarnation++
    this.use(node, process).catch(error => {
      if (process.alive) this.world.fail(error)
    })
  }

  private async use(node: Node, process: Process): Promise<void> {
    const provider = this.provider(node, process)
    let loglet: Loglet | undefined
    while (loglet === undefined)
      loglet = await this.attempt('open', process, () => provider.open(id, this.params))
    node.loglet = loglet
    const { rng } = this.world
    const users = [this.reader(process, loglet), this.tailChecker(process, loglet)]
    for (let i = rng.int(3); i >= 0; i--) users.push(this.appender(process, loglet))
    if (rng.chance(0.7)) users.push(this.trimmer(process, loglet))
    if (rng.chance(0.3)) users.push(this.inspector(process, provider))
    await Promise.all(users)
  }

  /** Nothing that crashes, pauses and late writes leave counts as a missing object. */
  private async inspector(process: Process, provider: BlockLogletProvider<string>): Promise<void> {
    while (!this.isRemoving) {
      const found = await this.attempt('inspect', process, () =>
        provider.inspect(id, this.params, 0),
      )
      const [missing] = found?.missing ?? []
      // Listings can miss a trim marker that is being replaced, which is why callers repeat the inspection.
      if (missing !== undefined && !this.isRemoving && !missing.detail.includes('trim marker'))
        throw new InvariantError(`a healthy loglet: ${missing.detail}`)
      await process.sleep(this.world.rng.next() * 200)
    }
  }

  private async mischief(): Promise<void> {
    const { rng } = this.world
    const node = rng.pick(this.nodes)
    const forMs = rng.pick([0.5, 2, 10]) * this.graceMs * rng.next()
    if (rng.chance(0.2)) {
      this.model.reached('fault: full store')
      this.store.bytesMax = this.store.bytes + rng.int(500)
      await this.driver.sleep(forMs)
      this.store.bytesMax = undefined
    } else if (this.isSequenced && rng.chance(0.3)) {
      this.model.reached('fault: cut')
      const other = rng.pick(this.nodes)
      this.net.cut(node.name, other.name)
      await this.driver.sleep(forMs * rng.pick([1, 20]))
      this.net.mend(node.name, other.name)
    } else if (rng.chance(0.6)) {
      this.model.reached('fault: pause')
      node.process.pause()
      await this.driver.sleep(forMs)
      node.process.resume()
    } else {
      this.model.reached('fault: crash')
      node.process.kill()
      node.loglet = undefined
      await this.driver.sleep(forMs)
      this.start(node)
    }
  }

  private async appender(process: Process, loglet: Loglet): Promise<void> {
    const { rng } = this.world
    while (this.sealedAt === undefined) {
      const burst = rng.pick([1, 1, 10])
      await Promise.all(Array.from({ length: burst }, () => this.append(loglet)))
      await process.sleep(rng.next() * rng.pick([2, 20, 200]))
    }
  }

  /** True when the entry was acked. */
  private async append(loglet: Loglet): Promise<boolean> {
    const { model, removed } = this
    const payload = `p${this.payloads++}`
    const before = model.attempt(payload)
    try {
      const at = await loglet.append([this.entryOf(payload)])
      if (removed) throw new InvariantError(`${payload} was acked at ${at} after the removal`)
      model.ack(payload, at, 0, before)
      if (at >= (this.sealedAt ?? Number.POSITIVE_INFINITY))
        throw new InvariantError(`${payload} was acked at ${at}, sealed at ${this.sealedAt}`)
      return true
    } catch (error) {
      if (!(error instanceof LogletError)) throw error
      this.strict.expect(
        `append ${error.outcome}`,
        [...this.storeErrors, 'LOGLET_SEALED', 'LOGLET_REFUSED'],
        error,
      )
      if (error.outcome === 'refused') model.refuse(payload)
      return false
    }
  }

  private entryOf(payload: string): Uint8Array {
    const { rng } = this.world
    const headEnd = headOffset + headPrefixBytes + rng.int(10)
    const entry = new Uint8Array(headEnd + rng.int(this.bodyBytesMax)).fill(
      rng.int(200),
      headOffset,
    )
    text.encodeInto(payload, entry)
    if (rng.chance(0.9)) writeHeadPrefix(entry.subarray(headOffset, headEnd))
    this.entries.set(payload, entry.slice())
    return entry
  }

  private async reader(process: Process, loglet: Loglet): Promise<void> {
    const { model, world } = this
    const { rng } = world
    for (let next = 0; !this.removed; ) {
      const items = await this.attempt('read', process, async () => {
        const { tail, sealed } = await loglet.waitTail(position(next))
        if (sealed && tail <= next) return []
        const offset = rng.chance(0.7) ? headOffset : undefined
        const maxBytes = rng.pick([1, 500, 100_000])
        const found = await readEntries(loglet, position(next), tail, maxBytes, offset)
        for (const item of found) if (item.kind === 'entry') this.checkBytes(item, offset)
        return found
      })
      for (const item of items ?? []) {
        const at = item.kind === 'entry' ? item.position : item.from
        if (at !== next) throw new InvariantError(`reader was given ${at}, expected ${next}`)
        if (item.kind === 'entry') this.read(item)
        else model.gap(item.gap, item.from, item.to)
        next = item.kind === 'entry' ? at + 1 : item.to
        if (item.kind === 'entry' && rng.chance(0.1)) await this.slice(process, loglet, item)
      }
      await process.sleep(rng.next() * 20)
    }
  }

  private checkBytes({ position: at, bytes }: EntryItem, offset: number | undefined): void {
    const entry = this.entries.get(payloadOf(bytes)) ?? new Uint8Array()
    const isCut = offset !== undefined && bytes.length < entry.length
    if (isCut) this.model.reached('read a head')
    if (Buffer.compare(bytes, (isCut && headOf(entry, offset)) || entry) !== 0)
      throw new InvariantError(`the bytes at ${at} are neither the entry nor its head`)
  }

  /** Each payload is appended once, so it can be at only one position. */
  private read({ position: at, bytes }: EntryItem): void {
    const payload = payloadOf(bytes)
    this.model.read(at, payload)
    const known = this.positions.get(payload) ?? at
    if (known !== at) throw new InvariantError(`${payload} is at ${known} and at ${at}`)
    this.positions.set(payload, at)
  }

  private async slice(
    process: Process,
    loglet: Loglet,
    { position: at, bytes: head }: EntryItem,
  ): Promise<void> {
    const bytes = this.entries.get(payloadOf(head)) as Uint8Array
    const start = this.world.rng.int(bytes.length)
    const slice = { position: at, start, length: bytes.length - start }
    const [found] =
      (await this.attempt('readSlices', process, () => loglet.readSlices([slice]))) ?? []
    if (found instanceof Uint8Array && Buffer.compare(found, bytes.subarray(start)) !== 0)
      throw new InvariantError(`a slice of ${at} differs from the entry`)
    if (found !== undefined && !(found instanceof Uint8Array)) this.model.gap(found.gap, at, at + 1)
  }

  private async tailChecker(process: Process, loglet: Loglet): Promise<void> {
    while (!this.removed) {
      const began = this.model.beginTail()
      const state = await this.attempt('checkTail', process, () => loglet.checkTail())
      if (state !== undefined) this.model.tail(state.tail, began)
      if (state?.sealed === true) this.noteSealed(state.tail)
      await process.sleep(this.world.rng.next() * 80)
    }
  }

  private async trimmer(process: Process, loglet: Loglet): Promise<void> {
    const { model, world } = this
    const { rng } = world
    while (this.chaotic) {
      await process.sleep(rng.next() * rng.pick([30, 300]))
      const state = await this.attempt('checkTail', process, () => loglet.checkTail())
      if (state === undefined || !this.chaotic) continue
      const before = rng.chance(0.5) ? state.tail : position(rng.int(state.tail + 1))
      model.trim(before)
      const reached = await this.attempt('prefixTrim', process, () => loglet.prefixTrim(before), [
        'LOGLET_REFUSED',
      ])
      if (reached !== undefined) model.reached('trimmed')
      if (reached !== undefined && reached < before)
        throw new InvariantError(`trimmed to ${reached}, requested ${before}`)
    }
  }

  private noteSealed(tail: number): void {
    if (this.sealedAt !== undefined && this.sealedAt !== tail)
      throw new InvariantError(`sealed at ${this.sealedAt} and at ${tail}`)
    this.sealedAt = tail
  }

  private get storeErrors(): Codes {
    return this.isRemoving ? ['LOGLET_UNAVAILABLE', 'LOGLET_LOST'] : ['LOGLET_UNAVAILABLE']
  }

  /** Returns undefined, after a pause, if the store did not respond or the loglet was removed. */
  private async attempt<T>(
    name: string,
    process: Process,
    call: () => Promise<T>,
    otherCodes: Codes = [],
  ): Promise<T | undefined> {
    try {
      return await call()
    } catch (error) {
      this.strict.expect(name, [...this.storeErrors, ...otherCodes], error)
      await process.sleep(5)
      return undefined
    }
  }
}

/** A payload is text followed by a zero. */
function payloadOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0)
  return new TextDecoder().decode(end < 0 ? bytes : bytes.subarray(0, end))
}
