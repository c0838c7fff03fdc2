// A series of log switches that can be undone.
//
// Guarantees: it never switches over another operator's switch, but it does continue after seals and failovers, which
// keep the spec. A switch whose response is lost is retried with the same expected index, so it happens only once.

import type { Admin, LogSegment } from '../../../client/index.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { linkSignals, sleepUnless, withAbortTimeout } from '../../../wire/async/abortable.ts'
import { retry } from '../../../wire/async/backoff.ts'
import { hasCode } from '../../../wire/errors.ts'
import { hasSwitchedTo } from '../base/lost-switch.ts'

export type SwitchAdmin = Pick<Admin, 'describeLog' | 'switchLog'>

export interface Switched {
  /** The segment that was opened. */
  readonly index: number
  /** Null if the response was lost. */
  readonly pauseMs: number | null
}

const pollIntervalMs = 1000
/** Long enough for a broker to restart. */
const retryForMs = 60_000
const backoff = { baseMs: 50, maxMs: 1000 }
const connectionCodes = ['OUTCOME_UNKNOWN', 'TIMEOUT', 'CONNECTION_CLOSED', 'SHUTTING_DOWN']
const switchRetryCodes = [...connectionCodes, 'RECONFIGURE_CONFLICT']
const restoreRetryCodes = [...switchRetryCodes, 'LOG_UNAVAILABLE', 'THROTTLED']

export class SwitchSession {
  readonly originalSpec: string
  /** Set once another operator has switched the log, to the spec that it has now. */
  supersededBy: string | undefined
  private readonly admin: SwitchAdmin
  /** The last segment that is known to be this session's, or to precede it. */
  private own: Pick<LogSegment, 'index' | 'spec'>
  /** A switch that was sent and may have happened. */
  private inDoubt: Pick<LogSegment, 'index' | 'spec'> | undefined
  private hasSwitched = false

  private constructor(admin: SwitchAdmin, open: LogSegment) {
    this.admin = admin
    this.own = open
    this.originalSpec = open.spec
  }

  static async start(admin: SwitchAdmin): Promise<SwitchSession> {
    return new SwitchSession(admin, (await admin.describeLog()).segments.at(-1) as LogSegment)
  }

  /**
   * Waits for `ms`, and calls `isDone` every second. Ends early if that returns true, if `signal` aborts, or if the
   * session is superseded. It outlasts a broker that is unreachable.
   */
  async hold(
    ms: number,
    signal: AbortSignal | undefined,
    isDone: (signal: AbortSignal) => Promise<boolean> = async () => false,
  ): Promise<void> {
    await withAbortTimeout(nodeClock, ms, new Error('the time is up'), async timeUp => {
      const { signal: ended, release } = linkSignals(timeUp, signal)
      try {
        while (!ended.aborted && this.supersededBy === undefined) {
          await sleepUnless(nodeClock, pollIntervalMs, ended)
          try {
            await this.refresh(ended)
            if (await isDone(ended)) return
          } catch (error) {
            if (!ended.aborted && !hasCode(error, restoreRetryCodes)) throw error
          }
        }
      } finally {
        release()
      }
    })
  }

  /** Cannot be aborted, so that its outcome is known. @returns undefined if the session is superseded */
  switchTo(spec: string, measureSeconds?: number): Promise<Switched | undefined> {
    return this.switchWithRetry(spec, switchRetryCodes, measureSeconds)
  }

  /** Switches back to the original spec. @returns undefined if there was nothing to undo, or it is superseded */
  async restore(measureSeconds?: number): Promise<Switched | undefined> {
    if (this.inDoubt !== undefined) await withRetry(() => this.refresh(), restoreRetryCodes)
    if (!this.hasSwitched) return undefined
    return this.switchWithRetry(this.originalSpec, restoreRetryCodes, measureSeconds)
  }

  private switchWithRetry(
    spec: string,
    codes: readonly string[],
    measureSeconds: number | undefined,
  ): Promise<Switched | undefined> {
    const before = this.own
    return withRetry(async () => {
      const expectedIndex = await this.refresh()
      if (this.own !== before) return { index: this.own.index, pauseMs: null }
      if (this.supersededBy !== undefined) return undefined
      try {
        const options = { expectedIndex, ...(measureSeconds !== undefined && { measureSeconds }) }
        const { opened, pauseMs } = await this.admin.switchLog(spec, options)
        this.adopt(opened)
        return { index: opened.index, pauseMs }
      } catch (error) {
        // The broker can fail after it has written the chain, too.
        if (!hasCode(error, ['RECONFIGURE_CONFLICT', 'INVALID_SPEC', 'AUTHORIZATION_FAILED']))
          this.inDoubt = { index: expectedIndex + 1, spec }
        throw error
      }
    }, codes)
  }

  /** Finds out who opened the segments after this session's. @returns the index of the open segment */
  private async refresh(signal?: AbortSignal): Promise<number> {
    const { segments } = await this.admin.describeLog(signal === undefined ? {} : { signal })
    const open = segments.at(-1) as LogSegment
    const { inDoubt } = this
    if (inDoubt !== undefined && hasSwitchedTo(segments, inDoubt)) this.adopt(inDoubt)
    const { own } = this
    // After a failover, the broker may not have the latest chain yet.
    if (open.index < own.index) return own.index
    const later = segments.filter(({ index }) => index > own.index)
    if (open.spec !== own.spec || later.some(({ reason }) => reason === 'operator'))
      this.supersededBy = open.spec
    return open.index
  }

  private adopt(segment: Pick<LogSegment, 'index' | 'spec'>): void {
    this.own = segment
    this.inDoubt = undefined
    this.hasSwitched = true
  }
}

function withRetry<T>(work: () => Promise<T>, codes: readonly string[]): Promise<T> {
  const deadline = nodeClock.now() + retryForMs
  return retry(work, {
    backoff,
    sleep: ms => nodeClock.sleep(ms),
    shouldRetry: error => hasCode(error, codes) && nodeClock.now() < deadline,
  })
}
