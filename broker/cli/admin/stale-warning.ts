// The warning of all commands that print a description of the log.

import type { LogDescription } from '../../../client/index.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'

/** Warns if the broker could not verify that the description is current. */
export function warnIfStale({ stale }: LogDescription, { format }: GlobalOptions): void {
  if (stale === undefined) return
  warn(`this may be out of date: ${stale}`, format)
}
