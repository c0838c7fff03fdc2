// Creates `memory` loglets. Stores live as long as the provider, and there is one provider per process, so opening a
// loglet after a restart fails with LOGLET_LOST.

import {
  type Loglet,
  LogletExistsError,
  LogletLostError,
  type LogletParams,
  type LogletProvider,
  LogletSpecError,
} from '../contract.ts'
import { type MemoryBudget, MemoryLoglet, MemoryStore } from './memory-loglet.ts'

export interface MemoryLogletOptions {
  /** Total bytes for all of this provider's loglets; further appends are refused with `no-space`. Default 256 MiB. */
  readonly bytesMax?: number
}

export class MemoryLogletProvider implements LogletProvider {
  readonly kind = 'memory'
  readonly scope = 'process'
  readonly volatile = true
  private readonly budget: MemoryBudget
  private readonly stores = new Map<string, MemoryStore>()

  constructor(options: MemoryLogletOptions = {}) {
    this.budget = { bytesMax: options.bytesMax ?? 256 << 20, used: 0 }
  }

  get bytesMax(): number {
    return this.budget.bytesMax
  }

  /** Bytes in use, including overhead. */
  get bytesUsed(): number {
    return this.budget.used
  }

  validate(params: LogletParams): void {
    const [key] = Object.keys(params.options)
    if (key !== undefined)
      throw new LogletSpecError(`memory has no option ${key}: use memory without options`)
  }

  async create(id: string, params: LogletParams): Promise<Loglet> {
    this.validate(params)
    if (this.stores.has(id))
      throw new LogletExistsError(`memory loglet ${id} already exists`, 'refused')
    const store = new MemoryStore(this.budget)
    this.stores.set(id, store)
    return new MemoryLoglet(store)
  }

  async open(id: string, params: LogletParams): Promise<Loglet> {
    this.validate(params)
    const store = this.stores.get(id)
    if (store === undefined)
      throw new LogletLostError(
        `memory loglet ${id} is lost: memory does not survive a process restart`,
        'refused',
      )
    return new MemoryLoglet(store)
  }

  async remove(id: string): Promise<void> {
    this.stores.get(id)?.drop()
    this.stores.delete(id)
  }
}
