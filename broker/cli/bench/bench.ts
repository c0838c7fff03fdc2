// Implements `logloom bench …`. It generates load from this machine through the SDK, as an application would.

import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { withBroker } from '../base/broker-client.ts'
import { identity } from '../base/identity.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeResult } from '../base/output.ts'
import { onStopSignal } from '../base/stop-signal.ts'
import { formatFields } from '../base/table.ts'
import { closedLoad, type Load, OpenLoad, quantile } from './bench-load.ts'

interface BenchOptions extends GlobalOptions {
  readonly topic: string
  readonly seconds: number
  /** Value size in bytes. */
  readonly size: number
  readonly clients: number
  readonly partitions: number
  readonly keep?: boolean
}

export interface LatencyOptions extends BenchOptions {
  /** Records per second. */
  readonly rate: number
}

/** Short, so that the data of an interrupted run expires soon. */
const retentionMs = 600_000
const redrawIntervalMs = 200
const barWidth = 30

export async function benchProduce(o: BenchOptions): Promise<void> {
  await withTopic(o, async clients => {
    const stop = new AbortController()
    const bar = new ProgressBar(o.seconds, () => stop.abort())
    const startedMs = performance.now()
    const records = await closedLoad(clients, { topic: o.topic, bytes: o.size }, stop.signal, n =>
      bar.add(n),
    )
    const seconds = (performance.now() - startedMs) / 1000
    bar.end()
    await printResult(o, {
      records,
      seconds: rounded(seconds),
      recordsPerSecond: Math.round(records / seconds),
      megabytesPerSecond: rounded((records * o.size) / seconds / 1e6),
    })
  })
}

export async function benchConsume(o: BenchOptions): Promise<void> {
  await withTopic(o, async clients => {
    const [client] = clients as [Client]
    const isEmpty = (await client.admin().describeTopic(o.topic)).partitions.every(
      ({ startOffset, endOffset }) => startOffset === endOffset,
    )
    if (isEmpty) {
      const fill = new AbortController()
      const bar = new ProgressBar(o.seconds, () => fill.abort(), 'filling')
      await closedLoad(clients, { topic: o.topic, bytes: o.size }, fill.signal, n => bar.add(n))
      bar.end()
    }
    let records = 0
    let bytes = 0
    const startedMs = performance.now()
    const bar = new ProgressBar(o.seconds, () => reading.abort(), 'reading')
    const reading = new AbortController()
    const read = async (reader: Client): Promise<void> => {
      const options = { from: 'beginning', until: 'end', as: 'bytes' } as const
      try {
        for await (const { value } of reader.read(o.topic, {
          ...options,
          signal: reading.signal,
        })) {
          records++
          bytes += value?.length ?? 0
          bar.add(1)
        }
      } catch (error) {
        if (!reading.signal.aborted) throw error
      }
    }
    // Every client reads the whole topic, so the total grows with the number of clients.
    await Promise.all(clients.map(read))
    const seconds = (performance.now() - startedMs) / 1000
    bar.end()
    await printResult(o, {
      readers: clients.length,
      records,
      seconds: rounded(seconds),
      recordsPerSecond: Math.round(records / seconds),
      megabytesPerSecond: rounded(bytes / seconds / 1e6),
    })
  })
}

export async function benchLatency(o: LatencyOptions): Promise<void> {
  await withTopic(o, async clients => {
    const load = new OpenLoad(clients, { topic: o.topic, bytes: o.size, rate: o.rate })
    const bar = new ProgressBar(o.seconds, () => {})
    await bar.untilDone(() => load.samples.length)
    bar.end()
    await load.stop()
    const times = load.samples.map(({ ms }) => ms)
    await printResult(o, {
      sent: load.sent,
      acked: times.length,
      errors: load.errors,
      p50Ms: quantile(times, 0.5),
      p90Ms: quantile(times, 0.9),
      p99Ms: quantile(times, 0.99),
      p999Ms: quantile(times, 0.999),
      maxMs: quantile(times, 1),
    })
    assertAllAcked(load)
  })
}

/** Opens the requested number of connections. If the topic is missing, creates it and deletes it afterwards. */
export async function withTopic(
  o: BenchOptions,
  work: (clients: readonly Client[]) => Promise<void>,
): Promise<void> {
  await withBroker(o.url, async first => {
    const { topic, partitions, keep } = o
    const config = { 'retention.ms': String(retentionMs) }
    const { created } = await first
      .admin()
      .createTopic({ topic, partitions, config }, { ifNotExists: true })
    const others = await Promise.all(
      Array.from({ length: o.clients - 1 }, () =>
        connect(o.url, { clientId: 'logloom-bench', balance: false, ...identity() }),
      ),
    )
    try {
      await work([first, ...others])
    } finally {
      await Promise.all(others.map(client => client.close()))
      if (created && keep !== true) await first.admin().deleteTopic(topic)
    }
  })
}

export function machine({ size, clients }: BenchOptions): Record<string, string | number> {
  const [cpu] = cpus()
  return {
    cpu: `${cpus().length} x ${cpu?.model.trim() ?? '?'}`,
    node: process.version,
    size,
    clients,
  }
}

async function printResult(
  o: BenchOptions,
  result: Readonly<Record<string, number>>,
): Promise<void> {
  const all = { ...machine(o), ...result }
  await writeResult(o.format, all, formatFields(all))
}

export function assertAllAcked({ errors }: Load): void {
  if (errors > 0) throw new LogloomError('INTERNAL', `${errors} records were not acked`, { errors })
}

export const rounded = (value: number): number => Math.round(value * 10) / 10

/** A progress bar on stderr (terminals only). Calls `onDone` when the time is up or a signal arrives. */
class ProgressBar {
  private isStopped = false
  private readonly startedMs = performance.now()
  private readonly seconds: number
  private readonly label: string
  private readonly timer: ReturnType<typeof setInterval>
  private readonly release: () => void
  private readonly onDone: () => void
  private records = 0

  constructor(seconds: number, onDone: () => void, label = 'running') {
    this.seconds = seconds
    this.onDone = onDone
    this.label = label
    this.timer = setInterval(() => this.show(), redrawIntervalMs)
    this.release = onStopSignal(() => {
      this.isStopped = true
      onDone()
    })
  }

  add(records: number): void {
    this.records += records
  }

  /** Resolves when the time is up, or on a signal. */
  async untilDone(records: () => number): Promise<void> {
    const end = performance.now() + this.seconds * 1000
    while (performance.now() < end && !this.isStopped) {
      await sleep(50)
      this.records = records()
    }
  }

  end(): void {
    clearInterval(this.timer)
    this.release()
    if (process.stderr.isTTY) printStderr('\r\u001b[K')
  }

  private show(): void {
    const elapsed = (performance.now() - this.startedMs) / 1000
    if (elapsed >= this.seconds) this.onDone()
    if (!process.stderr.isTTY) return
    const fraction = Math.min(1, elapsed / this.seconds)
    const filled = Math.round(fraction * barWidth)
    const bar = `${'#'.repeat(filled)}${'.'.repeat(barWidth - filled)}`
    const rate = Math.round(this.records / Math.max(elapsed, 0.001))
    printStderr(`\r\u001b[K${this.label} [${bar}] ${this.records} records, ${rate}/s`)
  }
}
