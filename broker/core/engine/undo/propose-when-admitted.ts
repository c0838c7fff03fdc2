// Proposes a command of a long operation, which a full backlog must not make start over.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { hasCode } from '../../../../wire/errors.ts'
import type { Command, Decision } from '../../state/commands.ts'

export interface ProposalContext {
  readonly clock: Clock
  readonly propose: (command: Command) => Promise<Decision>
  readonly signal: AbortSignal
}

const throttledRetryMs = 100
const throttledMsMax = 30_000

/** @throws THROTTLED if the backlog stays full */
export async function proposeWhenAdmitted(
  { clock, propose, signal }: ProposalContext,
  command: Command,
): Promise<Decision> {
  for (let waitedMs = 0; ; waitedMs += throttledRetryMs) {
    try {
      return await propose(command)
    } catch (error) {
      if (!hasCode(error, ['THROTTLED']) || waitedMs >= throttledMsMax) throw error
    }
    await clock.sleep(throttledRetryMs, signal)
  }
}
