// Implements `logloom log switches`: the verdicts on the last switches, or all figures of one.

import type { SwitchComparison } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { describeVerdict } from '../../../wire/text/switch-verdict.ts'
import { withBroker } from '../base/broker-client.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { formatComparison } from '../bench/comparison-table.ts'

export function logSwitches(segment: number | undefined, o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const { switches } = await client.admin().describeLoad({ since: Number.MAX_SAFE_INTEGER })
    if (segment === undefined) return writeResult(o.format, { switches }, formatSwitches(switches))
    const found = switches.find(({ index }) => index === segment)
    if (found === undefined) {
      const message = `none of the last switches opened segment ${segment}`
      throw new LogloomError('INVALID_REQUEST', message, {}, { hint: 'see `logloom log switches`' })
    }
    return writeResult(o.format, { switches: [found] }, formatComparison(found))
  })
}

function formatSwitches(switches: readonly SwitchComparison[]): string {
  if (switches.length === 0) return 'no switches are recorded\n'
  const rows = switches.map(comparison => {
    const { index, at, from, to } = comparison
    const { summary, reason } = describeVerdict(comparison)
    return [index, new Date(at).toISOString(), from, to, summary, reason]
  })
  return formatTable(['SEGMENT', 'TIME', 'FROM', 'TO', 'VERDICT', 'REASON'], rows)
}
