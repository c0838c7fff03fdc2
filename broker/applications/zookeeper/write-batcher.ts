// Proposes the writes that this broker's connections have sent in one event loop iteration as one command.
//
// Sessions that get their responses together usually send their next writes together, but those arrive over several
// iterations. So the next command lingers until as many runs have arrived, because a log entry costs far more than a
// write. A single caller never waits.
//
// A connection has at most one run of writes in flight. So if a command is refused, none of its later writes can have
// overtaken it, and a throttled one can be retried.

import { type CancelTimer, runAfter, runSoon } from '../../../loglets/ports/timers.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { entryRowsMax } from '../../core/engine/proposer.ts'
import type { HandlerContext } from '../../service/context.ts'
import { propose } from './propose.ts'
import type { Writes } from './state/machine.ts'
import { Failure, opCodes } from './state/protocol.ts'
import { decodeWrite } from './state/write-request.ts'

export interface WriteRun {
  readonly writes: Writes
  readonly bytes: number
  /** An estimate of the rows that apply reads and writes. */
  readonly rows: number
  readonly connection: { readonly closed: boolean; fail(error: unknown): void }
}

/** The size at which a run or a command is complete. */
export const batchLimits = { bytes: 256 << 10, rows: entryRowsMax } as const
const retryMs = 50
/** A command lingers for at most half the latency of the previous one, and at most this long. */
export const lingerMsMax = 4

export class WriteBatcher {
  private readonly context: HandlerContext
  private runs: WriteRun[] = []
  private bytes = 0
  private rows = 0
  private isScheduled = false
  /** The number of runs that the next command waits for. */
  private expected = 0
  private cancelLinger: CancelTimer | undefined

  constructor(context: HandlerContext) {
    this.context = context
  }

  /** The results go to the machine's observer, and an error to the connection. */
  add(run: WriteRun): void {
    // A full log rejects the other runs.
    if (this.context.broker.isFull && onlyDeletes(run.writes)) {
      this.propose([run], { rows: run.rows, usesHeadroom: true })
      return
    }
    if (this.bytes + run.bytes > batchLimits.bytes || this.rows + run.rows > batchLimits.rows)
      this.flush()
    this.runs.push(run)
    this.bytes += run.bytes
    this.rows += run.rows
    if (--this.expected <= 0) this.schedule()
  }

  private schedule(): void {
    this.expected = 0
    this.cancelLinger?.()
    if (this.isScheduled) return
    this.isScheduled = true
    runSoon(this.context.broker.clock, () => {
      this.isScheduled = false
      this.flush()
    })
  }

  private flush(): void {
    const { runs, rows } = this
    if (runs.length === 0) return
    this.runs = []
    this.bytes = 0
    this.rows = 0
    this.propose(runs, { rows })
  }

  private propose(runs: readonly WriteRun[], options: { rows: number; usesHeadroom?: true }): void {
    const { broker, settings, timers } = this.context
    const writes = runs.map(run => run.writes)
    const bytesMax = settings.zookeeperBytesMax
    const command = { type: 'zkWrite', time: broker.now, bytesMax, writes } as const
    const proposedAt = broker.clock.now()
    propose(broker, command, { ...options, isBulk: true }).then(
      () => this.linger(runs.length, broker.clock.now() - proposedAt),
      error => {
        if (error instanceof LogloomError && error.code === 'THROTTLED')
          timers.after(retryMs, () => {
            for (const run of runs) if (!run.connection.closed) this.add(run)
          })
        else for (const { connection } of runs) connection.fail(error)
      },
    )
  }

  private linger(runs: number, latencyMs: number): void {
    const ms = Math.min(latencyMs / 2, lingerMsMax)
    // Timers have a resolution of 1 ms.
    if (ms < 1) return
    const { clock } = this.context.broker
    if (this.expected === 0) this.cancelLinger = runAfter(clock, ms, () => this.schedule())
    this.expected += runs
  }
}

/** Also true for closing the session. */
function onlyDeletes([, , , requests]: Writes): boolean {
  return requests
    .map(decodeWrite)
    .every(
      request =>
        !(request instanceof Failure) &&
        request.operations.every(({ type }) => type === opCodes.delete || type === opCodes.check),
    )
}
