// The running broker under test, and what it reveals about itself: its exit, its log and its metrics.

import { setTimeout as sleep } from 'node:timers/promises'
import type { BrokerProcess } from '../../support/broker-process.ts'
import { httpUrl, sumOf } from '../../support/metrics-page.ts'
import { responseTimeoutMs } from './connection.ts'
import type { Target } from './protocol.ts'

const crashMsMax = 2000

export class SmallBroker {
  readonly process: BrokerProcess
  /** For the clients that overload the broker. */
  readonly target: Target
  /** For the well-behaved clients, which are another principal. */
  readonly admin: Target
  private readonly processes: readonly BrokerProcess[]
  private log = ''

  /** `processes` has this broker first, and then the other nodes of its cluster. */
  constructor(processes: readonly BrokerProcess[], target: Target, admin: Target) {
    this.processes = processes
    this.process = processes[0] as BrokerProcess
    this.target = target
    this.admin = admin
    this.process.child.stderr?.on('data', (text: string) => {
      this.log += text
    })
  }

  /** Why the process has ended; undefined while it runs. */
  get exitReason(): string | undefined {
    const { exitCode, signalCode } = this.process.child
    if (exitCode === null && signalCode === null) return undefined
    const stderr = this.process.stderr()
    const cause = /heap out of memory|\b\w*Error: [^\n"\\]*/.exec(stderr.slice(-8000))?.[0]
    return `the broker exited with ${exitCode ?? signalCode}: ${cause ?? stderr.slice(-200)}`
  }

  /** Requests fail a moment before the exit of a crashed process is reported. This waits for it, if there is one. */
  async awaitCrash(): Promise<void> {
    const signal = AbortSignal.timeout(crashMsMax)
    const [ready] = await Promise.allSettled([fetch(httpUrl(this.process, '/ready'), { signal })])
    if (ready.status === 'rejected') await Promise.race([this.process.exited, sleep(crashMsMax)])
  }

  /** The errors that it has logged since the last call. */
  takeLoggedErrors(): readonly string[] {
    const lines = this.log.split('\n')
    this.log = lines.pop() ?? ''
    return lines.filter(line => /"level":(50|60|"error"|"fatal")/.test(line))
  }

  /** The memory that it holds for requests and responses. */
  async heldBytes(): Promise<number> {
    const response = await fetch(httpUrl(this.process, '/metrics'), {
      headers: { authorization: `Bearer ${this.admin.token}`, connection: 'close' },
      signal: AbortSignal.timeout(responseTimeoutMs),
    })
    const page = await response.text()
    if (!page.includes('\nlogloom_held_bytes'))
      throw new Error(`/metrics has no logloom_held_bytes: status ${response.status}`)
    // Caches keep their memory until requests need it.
    const work = page.split('\n').filter(line => !line.includes('_cache"'))
    return sumOf(work.join('\n'), 'logloom_held_bytes')
  }

  async stop(): Promise<void> {
    await Promise.all(this.processes.map(each => each.kill('SIGKILL')))
  }
}
