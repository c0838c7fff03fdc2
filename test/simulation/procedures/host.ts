// One machine as its operator knows it: the flags of its service, whether that runs, and what the node reports.

import type { Settings } from '../../../broker/core/config/settings.ts'
import type { BrokerLogger } from '../../../broker/core/host/logger.ts'
import { toLogloomError } from '../../../broker/start/startup-errors.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { InvariantError } from '../log-model.ts'
import { fatalErrors, peerUrlOf, SimMachine } from '../operator/sim-machine.ts'
import type { SimPeers } from '../operator/sim-peers.ts'
import type { Context } from './context.ts'

export interface Flags extends Partial<Pick<Settings, 'assumeLoss' | 'join'>> {
  /** The node ids. */
  readonly peers: readonly string[]
}

/** A finding, the error that has ended a process, or a logged warning. */
export interface Report {
  readonly source: 'health' | 'exit' | 'log'
  readonly code: string
  readonly text: string
}

export interface HostOptions {
  readonly name: string
  readonly flags: Flags
  /** The spec of a new log. */
  readonly loglet: string
  readonly peers: SimPeers
  readonly isServing: (url: string) => boolean
  readonly onReport: (report: Report) => void
}

export type Signal = 'SIGTERM' | 'SIGKILL'

const exitErrors = [
  ...fatalErrors,
  'DATA_DIR_FOREIGN',
  'LOG_DIVERGED',
  'LOG_LOST',
  'LOG_UNAVAILABLE',
  'UNSUPPORTED_VERSION',
]
/** The logged line of an exception in a request handler. */
const internalError = 'a request from another node failed'
/** As systemd's `TimeoutStopSec`. */
const stopTimeoutMs = 10_000

export class Host {
  readonly name: string
  readonly machine: SimMachine
  /** They apply from the next start on. */
  flags: Flags
  isStarted = false
  private readonly context: Context
  private readonly onReport: HostOptions['onReport']
  /** The latest of each kind since the operator started the service, until the node serves. */
  private readonly startReports = new Map<string, Report>()

  constructor(context: Context, { name, flags, loglet, peers, isServing, onReport }: HostOptions) {
    const { rng, strict, world } = context
    // Without a tail cache, reads go to the replicas.
    const tailCacheBytes = rng.pick([0, 1 << 20])
    this.context = context
    this.name = name
    this.flags = flags
    this.onReport = onReport
    this.machine = new SimMachine({
      name,
      world,
      peers,
      strict,
      isServing,
      logger: this.createLogger(),
      flags: { loglet, tailCacheBytes, peers: peerFlags(flags) },
      startFlags: () => ({ ...this.flags, peers: peerFlags(this.flags) }),
      onFailure: error => this.onFailure(error),
    })
  }

  get isOk(): boolean {
    return this.machine.node?.broker.health().status === 'ok'
  }

  get isServing(): boolean {
    return this.machine.node?.broker.isReady === true
  }

  /** The findings, or why the node does not start. */
  reports(): readonly Report[] {
    const { findings } = this.machine.node?.broker.health() ?? {}
    if (findings === undefined) return this.isStarted ? [...this.startReports.values()] : []
    this.startReports.clear()
    const reports = findings.map(({ code, text }): Report => ({ source: 'health', code, text }))
    for (const report of reports) this.onReport(report)
    return reports
  }

  start(): void {
    if (this.isStarted) return
    const { assumeLoss, join, peers } = this.flags
    const flags = [`--peers ${peers.join()}`, join && '--join', assumeLoss && '--assume-loss']
    this.context.step(`start ${this.name} ${flags.filter(Boolean).join(' ')}`)
    this.isStarted = true
    this.startReports.clear()
    this.machine.start()
  }

  async stop(signal: Signal = this.context.rng.pick(['SIGTERM', 'SIGKILL'])): Promise<void> {
    if (!this.isStarted) return
    const { context, machine } = this
    context.step(`${signal} ${this.name}`)
    const stopped = machine.stop(signal).then(() => true)
    if (!(await Promise.race([stopped, context.clock.sleep(stopTimeoutMs)]))) {
      context.step(`SIGKILL ${this.name} after the timeout`)
      await Promise.all([machine.stop('SIGKILL'), stopped])
    }
    this.isStarted = false
  }

  private onFailure(cause: unknown): void {
    const error = toLogloomError(cause) as LogloomError
    const { code, hint, message } = error
    this.context.strict.handler('the process ended with', exitErrors)(error)
    this.context.print(`${this.name} exits with ${code}: ${message}`)
    if (!this.startReports.has(code)) this.context.step(`(${this.name} exits with ${code})`)
    this.record(code, { source: 'exit', code, text: `${message}; ${hint}` })
  }

  private createLogger(): BrokerLogger {
    const info = (fields: object, message: string): void =>
      this.context.print(`${this.name} ${message} ${JSON.stringify(fields)}`)
    const warn = (fields: { readonly code?: string }, message: string): void => {
      const text = `${message} ${JSON.stringify(fields)}`
      info(fields, message)
      if (message === internalError) this.context.world.fail(new InvariantError(text))
      this.record(message, { source: 'log', code: fields.code ?? '', text })
    }
    return { info, warn, error: warn }
  }

  private record(kind: string, report: Report): void {
    this.startReports.set(kind, report)
    this.onReport(report)
  }
}

function peerFlags({ peers }: Flags): readonly string[] {
  return peers.map(node => `${node}=${peerUrlOf(node)}`)
}
