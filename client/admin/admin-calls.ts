// The options common to all admin calls, and the ways in which those calls are sent.

import type { Frame } from '../../wire/index.ts'
import type { Responses } from '../../wire/responses/responses.ts'
import { nearestName, unknownOption, warnOnce } from '../../wire/text/did-you-mean.ts'
import { clampedOption } from '../base/validate-number.ts'

/** Options accepted by every admin call. */
export interface AdminOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout of the whole call in ms, including reconnects. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

/** How {@link Admin} sends requests. `query` is retried freely, and `mutate` takes effect at most once. */
export interface AdminCalls {
  query<Op extends keyof Responses>(op: Op, fields: Frame, o: AdminOptions): Promise<Responses[Op]>
  mutate<Op extends keyof Responses>(op: Op, fields: Frame, o: AdminOptions): Promise<Responses[Op]>
}

/** The options of each admin operation, in addition to the common ones. */
const adminOptions: Readonly<Record<string, readonly string[]>> = {
  createTopic: ['partitions', 'config', 'ifNotExists'],
  createTable: ['config', 'ifNotExists'],
  alterTopic: ['config', 'unset'],
  listGroups: ['topic'],
  listOffsets: ['partition', 'asOf'],
  switchLog: ['expectedIndex'],
  changeMirror: ['acks'],
  trimLog: ['force'],
  deleteAcls: ['dryRun'],
}

/** Like {@link checkOptions}, for an admin operation. @throws INVALID_REQUEST if `timeoutMs` is not a number */
export function checkAdminOptions(op: string, options: AdminOptions): void {
  clampedOption('timeoutMs', options.timeoutMs, 0, 0)
  for (const name in options) {
    if (name === 'signal' || name === 'timeoutMs') continue
    const extra = adminOptions[op] ?? []
    if (extra.includes(name)) continue
    const suggestion = nearestName(name, ['signal', 'timeoutMs', ...extra])
    warnOnce(op, name, () => unknownOption(`admin: ${op}`, name, suggestion))
  }
}
