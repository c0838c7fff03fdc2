// Fake tiered storage: in-memory `cheap://ADDRESS` loglets, shared by all brokers of a test. It can be slow, be down,
// or fail in the middle of a copy.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Engines } from '../../../../../../loglets/backends.ts'
import {
  type Entry,
  type Loglet,
  type LogletProvider,
  LogletRefusedError,
  LogletUnavailableError,
  type Position,
} from '../../../../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../../../../loglets/memory/memory-provider.ts'

const unreachable = 'cheap://store is unreachable: check the network'

export class FakeTieredStorage {
  isDown = false
  /** Latency of each read and append. */
  delayMs = 0
  /** Appends are refused after this many more. */
  appendsLeft = Number.POSITIVE_INFINITY
  /** While set, appends are stored but not acknowledged. */
  hangs = false
  /** Entries that are always refused. */
  refuses: (entry: Entry) => boolean = () => false
  /** Entries read, in whole or in part. */
  reads = 0
  /** Ids of the loglets that exist. */
  readonly ids = new Set<string>()
  readonly provider: LogletProvider
  readonly engines: Engines
  private readonly memory = new MemoryLogletProvider({ bytesMax: 2 ** 30 })

  constructor() {
    const plain = { kind: 'memory', options: {} }
    this.provider = {
      kind: 'cheap',
      scope: 'cluster',
      volatile: false,
      addressed: true,
      validate: () => {},
      prove: async () => this.reach(),
      create: async id => {
        this.reach()
        const loglet = await this.memory.create(id, plain)
        this.ids.add(id)
        return this.dressed(loglet)
      },
      open: async id => {
        this.reach()
        return this.dressed(await this.memory.open(id, plain))
      },
      remove: async id => {
        this.reach()
        this.ids.delete(id)
        await this.memory.remove(id)
      },
    }
    this.engines = { loglets: [this.provider], registers: [] }
  }

  get bytes(): number {
    return this.memory.bytesUsed
  }

  private reach(): void {
    if (this.isDown) throw new LogletUnavailableError(unreachable)
  }

  private async answer(): Promise<void> {
    this.reach()
    if (this.delayMs > 0) await sleep(this.delayMs)
  }

  private dressed(loglet: Loglet): Loglet {
    const append = async (entry: Entry): Promise<Position> => {
      this.reach()
      if (this.appendsLeft-- <= 0 || this.refuses(entry))
        throw new LogletRefusedError('no-space', 'cheap://store is full')
      const landed = await loglet.append(entry)
      while (this.hangs) await sleep(5)
      if (this.delayMs > 0) await sleep(this.delayMs)
      return landed
    }
    return {
      kind: 'cheap',
      append,
      checkTail: signal => this.answer().then(() => loglet.checkTail(signal)),
      readNext: async (from, to, maxBytes, signal) => {
        await this.answer()
        const items = await loglet.readNext(from, to, maxBytes, signal)
        this.reads += items.length
        return items
      },
      readSlices: async (slices, signal) => {
        await this.answer()
        this.reads += slices.length
        return loglet.readSlices(slices, signal)
      },
      waitTail: (beyond, signal) => loglet.waitTail(beyond, signal),
      prefixTrim: before => this.answer().then(() => loglet.prefixTrim(before)),
      seal: () => this.answer().then(() => loglet.seal()),
      close: () => loglet.close(),
    }
  }
}
