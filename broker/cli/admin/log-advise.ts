// Implements `logloom log advise`. The broker does the analysis (broker/core/load/bottleneck/).

import { formatBottleneck, type LogAdvice } from '../../../wire/bottleneck.ts'
import { describeAdvice } from '../../../wire/text/log-advice.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { withBroker } from '../base/broker-client.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { formatFields } from '../base/table.ts'

/** `addressFlags` are the options that another command needs to reach the same broker. */
export function logAdvise(o: GlobalOptions, addressFlags: readonly string[]): Promise<void> {
  return withBroker(o.url, async client => {
    const advice = await client.admin().adviseLog()
    await writeResult(o.format, advice, formatAdvice(advice, addressFlags))
  })
}

export function formatAdvice(advice: LogAdvice, addressFlags: readonly string[]): string {
  const { spec, bottleneck, notes } = advice
  const { summary, next } = describeAdvice(advice)
  const tryCommand = (to: string): string =>
    shellCommand(['logloom', 'log', 'try', to, ...addressFlags])
  const fields = formatFields({
    SPEC: spec,
    BOTTLENECK: formatBottleneck(bottleneck),
    REASON: bottleneck.reason,
    ADVICE: summary + (next ? tryCommand(next.spec) : ''),
    ...(next && { GAIN: next.gain, LATENCY: next.latency, FAILURES: next.failures }),
  })
  return fields + notes.map(note => `note: ${printableLine(note)}\n`).join('')
}
