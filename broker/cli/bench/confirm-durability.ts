// Asks before a trial switches the log, and with it every topic, to a less durable loglet.

import type { SwitchCheck } from '../../../client/index.ts'
import { canPrompt, confirm } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'

export interface ConfirmOptions extends Pick<GlobalOptions, 'format'> {
  /** The log stays on the new loglet. */
  readonly keep?: boolean
  readonly yes?: boolean
}

/** @throws UsageError unless the user accepts */
export async function confirmDurability(check: SwitchCheck, o: ConfirmOptions): Promise<void> {
  const { from, to, weaker, promise, afterwards } = check
  if (weaker.length === 0) return
  const loss = `${to} is less durable than ${from}: ${weaker.join(', and ')}`
  if (o.yes !== true && !canPrompt()) throw new UsageError(loss, 'pass --yes to accept this')
  warn(loss, o.format)
  warn(`on ${to}, ${promise}`, o.format)
  if (o.keep !== true) warn(`after the switch back, ${afterwards}`, o.format)
  if (o.yes !== true && !(await confirm('Continue?')))
    throw new UsageError('not confirmed, so the log was not switched', '')
}
