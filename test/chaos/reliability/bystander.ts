// A well-behaved client that produces and pings, one request at a time. It runs in its own process, so that the
// attackers' work does not affect its measurements.
//
// With more busy processes than cores, a ping also waits for the bystander to be scheduled. A timer measures that
// delay, which is reported and subtracted from the ping. The broker's wait for a core (schedstat, Linux) is reported
// but not subtracted, because clients experience it.
// Usage: node bystander.js URL PID. Each line on stdin names a new phase; at EOF it prints its report and exits.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { encodeBatch } from '../../../wire/index.ts'
import { type Latency, latencyOf, openChannel } from '../../support/measure.ts'

export interface BystanderReport {
  readonly ping: Latency
  /** Ping latency minus the bystander's own scheduling delay; never negative. */
  readonly pingCorrected: Latency
  readonly produce: Latency
  /** Requests that failed. */
  readonly refused: number
  /** Its longest timer delay, which is independent of the broker. */
  readonly timerLateMaxMs: number
  /** The longest corrected ping of each phase. */
  readonly longest: Readonly<Record<string, Ping>>
}

/** One ping, ms. */
export interface Ping {
  readonly rawMs: number
  /** The bystander's own timer delay during the ping. */
  readonly ownLateMs: number
  readonly correctedMs: number
  /** Time that the broker's main thread was runnable but had no core; 0 if the system does not report it. */
  readonly brokerHeldMs: number
}

export interface Bystander {
  /** Starts a new phase. */
  name(what: string): void
  stop(): Promise<BystanderReport>
}

/** The compiled file, even if a test runner loads this module as TypeScript. */
const program = fileURLToPath(import.meta.url).replace(
  /\/test\/chaos\/reliability\/bystander\.ts$/,
  '/dist/test/chaos/reliability/bystander.js',
)

/** Resolves after the bystander's first response. */
export async function startBystander(url: string, pid: number): Promise<Bystander> {
  const child = spawn(process.execPath, [program, url, String(pid)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  let stdout = ''
  const began = new Promise<void>((resolve, reject) => {
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text
      if (stdout.includes('\n')) resolve()
    })
    child.once('close', () => reject(new Error('the bystander ended early')))
  })
  const ended = new Promise<void>(resolve => child.once('close', () => resolve()))
  await began
  return {
    name: what => void child.stdin.write(`${what}\n`),
    stop: async () => {
      child.stdin.end()
      await ended
      return JSON.parse(stdout.trim().split('\n').at(-1) ?? '') as BystanderReport
    },
  }
}

/** A repeating timer that tracks its own delay. */
class OwnTimer {
  lateMaxMs = 0
  private dueAt = 0
  private beganAt = 0
  private lateSinceMs = 0
  private timer: NodeJS.Timeout | undefined

  constructor() {
    this.next()
  }

  /** Starts a measurement. */
  begin(): void {
    this.beganAt = performance.now()
    this.lateSinceMs = 0
  }

  /** The longest delay since `begin`, including that of a currently overdue timer. */
  end(): number {
    return Math.max(this.lateSinceMs, performance.now() - Math.max(this.dueAt, this.beganAt), 0)
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private next(): void {
    this.dueAt = performance.now() + ownTimerMs
    this.timer = setTimeout(() => {
      this.lateSinceMs = this.end()
      this.lateMaxMs = Math.max(this.lateMaxMs, performance.now() - this.dueAt)
      this.next()
    }, ownTimerMs)
  }
}

const ownTimerMs = 1

/** The thread's total wait for a core, ms. */
function heldMsOf(pid: number): number {
  try {
    const [, waited] = readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ')
    return Number(waited) / 1e6
  } catch {
    return 0
  }
}

async function work(url: string, pid: number): Promise<BystanderReport> {
  const stop = new AbortController()
  let now = 'before'
  process.stdin.setEncoding('utf8').on('data', text => {
    now = String(text).trimEnd().split('\n').at(-1) ?? now
  })
  process.stdin.on('end', () => stop.abort())
  const channel = await openChannel(url)
  await channel.request('createTopic', { topic: 'bystander' })
  process.stdout.write('served\n')
  const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1 })
  const pings: Ping[] = []
  const produces: number[] = []
  const longest = new Map<string, Ping>()
  const timer = new OwnTimer()
  let refused = 0
  for (let i = 0; !stop.signal.aborted && refused < 1000; i++) {
    const isPing = i % 4 !== 0
    const [began, heldMs] = [now, isPing ? heldMsOf(pid) : 0]
    timer.begin()
    const before = performance.now()
    try {
      if (isPing) await channel.request('ping')
      else await channel.request('produce', { topic: 'bystander', partition: 0, batch })
      const rawMs = performance.now() - before
      if (!isPing) produces.push(rawMs)
      else {
        const ownLateMs = Math.min(rawMs, timer.end())
        const correctedMs = rawMs - ownLateMs
        const ping = { rawMs, ownLateMs, correctedMs, brokerHeldMs: heldMsOf(pid) - heldMs }
        pings.push(ping)
        for (const what of [began, now])
          if (correctedMs >= (longest.get(what)?.correctedMs ?? 0)) longest.set(what, ping)
      }
    } catch (error) {
      if (refused++ < 10) process.stderr.write(`bystander, during "${now}": ${String(error)}\n`)
    }
    await sleep(2)
  }
  timer.stop()
  channel.close()
  return {
    ping: latencyOf(pings.map(({ rawMs }) => rawMs)),
    pingCorrected: latencyOf(pings.map(({ correctedMs }) => correctedMs)),
    produce: latencyOf(produces),
    refused,
    timerLateMaxMs: Number(timer.lateMaxMs.toFixed(2)),
    longest: Object.fromEntries(longest),
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const report = await work(process.argv[2] ?? '', Number(process.argv[3]))
  process.stdout.write(`${JSON.stringify(report)}\n`, () => process.exit())
}
