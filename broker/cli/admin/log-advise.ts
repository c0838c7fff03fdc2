// Implements `logloom log advise`. The broker does the analysis (broker/core/load/bottleneck/).

import { formatBottleneck, type LogAdvice } from '../../../wire/bottleneck.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { withBroker } from '../base/broker-client.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { shellCommand } from '../base/shell-quote.ts'
import { formatFields } from '../base/table.ts'

/** `addressFlags` are the options that another command needs to reach the same broker. */
export function logAdvise(o: GlobalOptions, addressFlags: readonly string[]): Promise<void> {
  return withBroker(o.url, async client => {
    const advice = await client
      .admin()
      .adviseLog()
      .catch((error: unknown) => {
        if (!hasCode(error, ['UNKNOWN_OP'])) throw error
        const hint = 'upgrade the broker, or measure a spec with `logloom log try`'
        throw new LogloomError(
          'UNKNOWN_OP',
          'this broker does not measure its bottleneck',
          {},
          { hint },
        )
      })
    await writeResult(o.format, advice, formatAdvice(advice, addressFlags))
  })
}

export function formatAdvice(advice: LogAdvice, addressFlags: readonly string[]): string {
  const { spec, bottleneck, verdict, recommendation: next, tradeoff, notes } = advice
  const tryCommand = (to: string): string =>
    shellCommand(['logloom', 'log', 'try', to, ...addressFlags])
  const fields = formatFields({
    SPEC: spec,
    BOTTLENECK: formatBottleneck(bottleneck),
    REASON: bottleneck.reason,
    ADVICE: verdict === 'unknown' ? 'it is not known whether a switch helps' : 'no switch helps',
    ...(next && {
      ADVICE: tryCommand(next.spec),
      GAIN: `${next.gain.low.toFixed(1)}x to ${next.gain.high.toFixed(1)}x, then limited by ${next.nextBottleneck}`,
      LATENCY: next.latency,
      FAILURES: `${next.failuresTolerated.after} tolerated (now ${next.failuresTolerated.before})`,
    }),
    ...(tradeoff && {
      ADVICE: `only weaker durability helps: ${tryCommand(tradeoff.spec)}`,
      GAIN: `at least ${tradeoff.gainMin.toFixed(1)}x; the producers' speed decides how much more`,
      LATENCY: 'lower, as acks do not wait for a sync',
      FAILURES: `a power failure can lose records: ${tradeoff.weaker.join(', and ')}`,
    }),
  })
  return fields + notes.map(note => `note: ${printableLine(note)}\n`).join('')
}
