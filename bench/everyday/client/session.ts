// The commands of a side's client process. It runs one load at a time, in a closed loop.

import { strictEqual } from 'node:assert'
import { exitedChildrenCpuMsOf } from '../../../test/harness/process-usage.ts'
import { Meter } from '../../load/meter.ts'
import { runShape } from '../../load/shapes.ts'
import type { LoadName } from '../rows.ts'
import type { Loads, Operation, Task } from './operation.ts'

export interface ClientRound {
  readonly operations: number
  readonly seconds: number
  /** Includes the programs that the calls have run. */
  readonly cpuMs: number
}

export class Session {
  readonly #side: string
  readonly #loads: Loads
  #tasks = 0
  #current: { readonly operation: Operation; readonly callers: number; calls: number } | undefined

  /** @param side distinguishes the topics of sides that share a server */
  constructor(side: string, loads: Loads) {
    this.#side = side.replace('-', '_')
    this.#loads = loads
  }

  async prepare(load: LoadName, task: Omit<Task, 'name'>): Promise<void> {
    const operation = await this.#loads[load]?.({ ...task, name: `${this.#side}_${this.#tasks++}` })
    if (operation === undefined) throw new Error(`${this.#side} has no load ${load}`)
    this.#current = { operation, callers: task.callers, calls: 0 }
  }

  async beforeRound(): Promise<void> {
    await this.#prepared().operation.beforeRound?.()
  }

  /** Makes at least one call. */
  async round(seconds: number): Promise<ClientRound> {
    const current = this.#prepared()
    const { operation, callers } = current
    const sender = { records: operation.perCall ?? 1, send: () => operation.call(current.calls++) }
    const childrenMs = exitedChildrenCpuMsOf(process.pid)
    const meter = new Meter({ seconds: operation.isSingleCall ? 0 : seconds })
    await runShape({ kind: 'closed', callers }, [sender], meter)
    const result = meter.take()
    const cpuMs = result.cpuMs + exitedChildrenCpuMsOf(process.pid) - childrenMs
    return { operations: result.records, seconds: result.seconds, cpuMs }
  }

  /** @throws if the server has stored more or fewer operations than it has acknowledged */
  async finish(): Promise<void> {
    const { operation, calls } = this.#prepared()
    if (operation.countStored !== undefined) {
      const [stored, acked] = [await operation.countStored(), calls * (operation.perCall ?? 1)]
      strictEqual(stored, acked, `${this.#side} has stored ${stored} of ${acked} operations`)
    }
    await operation.close?.()
    this.#current = undefined
  }

  #prepared(): { readonly operation: Operation; readonly callers: number; calls: number } {
    if (this.#current === undefined) throw new Error('no load is prepared')
    return this.#current
  }
}
