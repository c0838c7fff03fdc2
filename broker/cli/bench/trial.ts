// Measure, switch, measure, switch back: the core of `logloom log try` and `logloom bench switch`. The brokers measure
// and judge (broker/core/load/history/), so the verdict is the one that the console and the metrics show.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin, LoadPoint, SwitchComparison } from '../../../client/index.ts'
import { type ErrorCode, LogloomError } from '../../../wire/errors.ts'
import { settleSeconds } from '../../../wire/load-history.ts'
import { type SwitchAdmin, type Switched, SwitchSession } from './switch-session.ts'

export type TrialAdmin = SwitchAdmin & Pick<Admin, 'describeLoad'>

export interface TrialOptions {
  /** Length of each window. Each phase takes `settleSeconds` longer. */
  readonly seconds: number
  /** Stay on the new spec, unless it rejects all writes. */
  readonly keep?: boolean | undefined
  /** False if the load has already run for `seconds`, so that the switch need not wait. */
  readonly baseline?: boolean | undefined
  /** Ends the measuring early. The switch is still undone. */
  readonly signal?: AbortSignal | undefined
  /** A session that was started earlier, so that a switch since then supersedes the trial. */
  readonly session?: SwitchSession | undefined
  readonly onPhase?: ((phase: 'before' | 'switching' | 'after' | 'restoring') => void) | undefined
  /** Receives each new second of load. */
  readonly onPoint?: ((point: LoadPoint) => void) | undefined
}

export interface Trial {
  /** Where the log is now. `superseded`: another operator switched it, and it was left there. */
  readonly outcome: 'restored' | 'kept' | 'unchanged' | 'superseded'
  readonly openSpec: string
  /** True if the trial ended early because the new loglet accepted no writes. */
  readonly isRejectingWrites: boolean
  /** The first segment of the new spec; undefined if there was no switch. */
  readonly index: number | undefined
  readonly pauseMs: number | null
  /** Undefined if there was no switch, or if the broker no longer lists it. */
  readonly comparison: SwitchComparison | undefined
}

/** Seconds in a row with nothing but failed writes that end a trial. */
const rejectingSecondsMax = 2
/** How long to wait for a verdict: the brokers exchange the last seconds of a window with a delay. */
const reportWaitMs = 15_000
const reportPollMs = 100

/** Compares `spec` with the current loglet under the live load. */
export async function trySpec(admin: TrialAdmin, spec: string, o: TrialOptions): Promise<Trial> {
  const { seconds, signal, onPhase } = o
  const session = o.session ?? (await SwitchSession.start(admin))
  const phaseMs = (seconds + settleSeconds) * 1000
  const load = await LiveLoad.watch(admin, o.onPoint)
  let switched: Switched | undefined
  let isKept = false
  let isRejectingWrites = false
  if (o.baseline !== false) {
    onPhase?.('before')
    await session.hold(phaseMs, signal, ended => load.poll(ended).then(() => false))
  }
  await undoing(session, async () => {
    if (signal?.aborted === true) return false
    onPhase?.('switching')
    switched = await session.switchTo(spec, seconds)
    if (switched === undefined) return false
    onPhase?.('after')
    const wasAccepting = load.rejectingSeconds === 0
    await session.hold(phaseMs, signal, async ended => {
      await load.poll(ended)
      isRejectingWrites = wasAccepting && load.rejectingSeconds >= rejectingSecondsMax
      return isRejectingWrites
    })
    isKept = o.keep === true && !isRejectingWrites
    if (!isKept && session.supersededBy === undefined) onPhase?.('restoring')
    return isKept
  })
  const { supersededBy, originalSpec } = session
  const { index, pauseMs = null } = switched ?? {}
  // An interrupted trial that keeps its spec leaves the window open.
  const waitMs = isKept && signal?.aborted === true ? 0 : reportWaitMs
  const [comparison] = index === undefined ? [] : await comparisonsOf(admin, [index], waitMs)
  const outcome = index === undefined ? 'unchanged' : isKept ? 'kept' : 'restored'
  return {
    outcome: supersededBy === undefined ? outcome : 'superseded',
    openSpec: supersededBy ?? (isKept ? spec : originalSpec),
    isRejectingWrites,
    index,
    pauseMs,
    comparison,
  }
}

export function supersededError(openSpec: string): LogloomError {
  const message = `another operator switched the log to ${openSpec}, so it was left there`
  return new LogloomError(
    'RECONFIGURE_CONFLICT',
    message,
    {},
    { hint: 'see `logloom log describe`' },
  )
}

/** Runs `work`, then undoes the session's switches, even after a failure, unless `work` returns true. */
export async function undoing(
  session: SwitchSession,
  work: () => Promise<boolean>,
  measureSeconds?: number,
): Promise<Switched | undefined> {
  const restore = (): Promise<Switched | undefined> =>
    session.restore(measureSeconds).catch((error: unknown) => {
      if (!(error instanceof LogloomError)) throw error
      const message = `the log may not be back on ${session.originalSpec}: ${error.message}`
      const hint = 'check `logloom log describe`, and switch back with `logloom log switch`'
      throw new LogloomError(error.code as ErrorCode, message, {}, { cause: error, hint })
    })
  const isKept = await work().catch(async (error: unknown) => {
    await restore()
    throw error
  })
  return isKept ? undefined : restore()
}

/** The comparisons for the switches that opened these segments, once all have a verdict or `waitMs` has passed. */
export async function comparisonsOf(
  admin: Pick<Admin, 'describeLoad'>,
  indexes: readonly number[],
  waitMs = reportWaitMs,
): Promise<readonly SwitchComparison[]> {
  const deadline = performance.now() + waitMs
  for (let since = 0; ; await sleep(reportPollMs)) {
    const load = await admin.describeLoad({ since })
    const found = load.switches.filter(({ index }) => indexes.includes(index))
    since = load.points.at(-1)?.at ?? since
    if (found.every(({ complete }) => complete) || performance.now() >= deadline) return found
  }
}

/** Follows the load second by second. */
class LiveLoad {
  /** How many of the latest seconds had failed writes and accepted no record. */
  rejectingSeconds = 0
  private readonly admin: TrialAdmin
  private readonly onPoint: TrialOptions['onPoint']
  private since: number

  private constructor(admin: TrialAdmin, onPoint: TrialOptions['onPoint'], since: number) {
    this.admin = admin
    this.onPoint = onPoint
    this.since = since
  }

  static async watch(admin: TrialAdmin, onPoint: TrialOptions['onPoint']): Promise<LiveLoad> {
    return new LiveLoad(admin, onPoint, (await admin.describeLoad()).points.at(-1)?.at ?? 0)
  }

  async poll(signal: AbortSignal): Promise<void> {
    for (const point of (await this.admin.describeLoad({ since: this.since, signal })).points) {
      this.since = point.at
      if (point.records > 0) this.rejectingSeconds = 0
      else if (point.failed > 0) this.rejectingSeconds++
      this.onPoint?.(point)
    }
  }
}
