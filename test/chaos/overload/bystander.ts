// Runs the well-behaved clients of bystander-worker.ts in another thread, and collects what they observe.

import { Worker } from 'node:worker_threads'
import type { Target } from './protocol.ts'

export const bystanderTopic = 'bystander'
export const clientNames = [
  'SDK producer',
  'SDK consumer',
  'HTTP writer',
  'Kafka writer',
  'login',
] as const
export type ClientName = (typeof clientNames)[number]

export interface BystanderOptions {
  readonly target: Target
  /** The broker's process. */
  readonly pid: number
}

export type BystanderEvent =
  | { readonly type: 'memory'; readonly rssMb: number }
  /** The CPU time that the broker's main thread used before it answered a ping. */
  | { readonly type: 'ping'; readonly cpuMs: number }
  | {
      readonly type: 'request'
      readonly client: ClientName
      readonly latencyMs: number
      readonly error: string | undefined
    }

export interface Observations {
  firstRssMb: number | undefined
  peakRssMb: number
  stallCpuMs: number
  /** The latencies of the three clients that write. */
  readonly writeLatenciesMs: number[]
  readonly errors: string[]
}

const nothing = (): Observations => ({
  firstRssMb: undefined,
  peakRssMb: 0,
  stallCpuMs: 0,
  writeLatenciesMs: [],
  errors: [],
})

export class Bystander {
  private readonly worker: Worker
  private readonly completed = new Map<ClientName, number>(clientNames.map(name => [name, 0]))
  private observations = nothing()

  constructor(options: BystanderOptions) {
    this.worker = new Worker(new URL('bystander-worker.js', import.meta.url), {
      workerData: options,
    })
    this.worker.on('message', (event: BystanderEvent) => this.record(event))
    this.worker.on('error', (error: Error) =>
      this.observations.errors.push(`bystander: ${error.message}`),
    )
  }

  /** Whether a request has failed since the last {@link take}. */
  get hasErrors(): boolean {
    return this.observations.errors.length > 0
  }

  /** What it has observed since the last call. */
  take(): Observations {
    const taken = this.observations
    this.observations = nothing()
    return taken
  }

  /** @returns a function that lists the clients that have not completed `count` more requests yet */
  expectRequests(count: number): () => readonly ClientName[] {
    const before = new Map(this.completed)
    return () =>
      clientNames.filter(name => (this.completed.get(name) ?? 0) < (before.get(name) ?? 0) + count)
  }

  async stop(): Promise<void> {
    await this.worker.terminate()
  }

  private record(event: BystanderEvent): void {
    const seen = this.observations
    if (event.type === 'memory') {
      seen.firstRssMb ??= event.rssMb
      seen.peakRssMb = Math.max(seen.peakRssMb, event.rssMb)
    } else if (event.type === 'ping') seen.stallCpuMs = Math.max(seen.stallCpuMs, event.cpuMs)
    else {
      const { client, latencyMs, error } = event
      this.completed.set(client, (this.completed.get(client) ?? 0) + 1)
      if (/producer|writer/.test(client)) seen.writeLatenciesMs.push(latencyMs)
      if (error !== undefined) seen.errors.push(`${client}: ${error}`)
    }
  }
}
