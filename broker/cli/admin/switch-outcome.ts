// Switches the log for `logloom log switch`, and finds out the outcome if the response is lost.

import type { LogSwitch } from '../../../client/index.ts'
import { hasCode } from '../../../wire/errors.ts'
import { hasSwitchedTo } from '../base/lost-switch.ts'
import type { SwitchAdmin } from '../bench/switch-session.ts'

export interface SwitchOutcome extends Omit<LogSwitch, 'pauseMs' | 'opened'> {
  /** It has no `promise` if the response was lost. */
  readonly opened: Omit<LogSwitch['opened'], 'promise'> & { readonly promise?: string }
  /** Null if the response was lost. */
  readonly pauseMs: number | null
}

export interface SwitchRequest {
  readonly spec: string
  readonly expectedIndex?: number | undefined
  readonly warn: (text: string) => void
}

/**
 * A retry is safe: with an expected index only one attempt takes effect, and without one both open the same spec.
 * @throws OUTCOME_UNKNOWN only if the retry fails too
 */
export async function switchWithOutcome(
  admin: SwitchAdmin,
  { spec, expectedIndex, warn }: SwitchRequest,
): Promise<SwitchOutcome> {
  const options = expectedIndex === undefined ? {} : { expectedIndex }
  try {
    return await admin.switchLog(spec, options)
  } catch (unknown) {
    if (!hasCode(unknown, ['OUTCOME_UNKNOWN'])) throw unknown
    warn('no response to the switch has arrived; retrying')
    const giveUp = (error: unknown): never => {
      warn(`the retry has failed: ${(error as Error).message}`)
      throw unknown
    }
    return admin.switchLog(spec, options).catch(async (error: unknown) => {
      if (expectedIndex === undefined || !hasCode(error, ['RECONFIGURE_CONFLICT']))
        return giveUp(error)
      const { segments } = await admin.describeLog().catch(giveUp)
      const [sealed, opened] = segments.filter(({ index }) => index >= expectedIndex)
      if (sealed?.index !== expectedIndex || opened === undefined) return giveUp(error)
      if (!hasSwitchedTo(segments, { index: opened.index, spec })) throw error
      return {
        sealed: { index: sealed.index, start: sealed.start, end: opened.start },
        pauseMs: null,
        opened: { index: opened.index, start: opened.start, spec },
      }
    })
  }
}
