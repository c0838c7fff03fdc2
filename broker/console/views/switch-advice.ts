// The advice below the form that switches the log. Under a load that something limits, it is that of `log advise`.

import type { Admin } from '../../../client/index.ts'
import type { LogAdvice } from '../../../wire/bottleneck.ts'
import { describeAdvice } from '../../../wire/text/log-advice.ts'
import { h } from '../dom.ts'
import { type Stats } from '../stats.ts'

/** Undefined while nothing limits the log. */
export async function fetchAdvice(
  admin: Admin,
  { bottleneck }: Pick<Stats, 'bottleneck'>,
): Promise<LogAdvice | undefined> {
  const { resource = 'unknown' } = bottleneck ?? {}
  if (resource === 'unknown' || resource === 'producers') return undefined
  return admin.adviseLog()
}

/** `preset` returns a button that enters a spec into the form. */
export function adviceLines(
  advice: LogAdvice,
  preset: (spec: string) => HTMLElement,
): readonly HTMLElement[] {
  const { summary, next } = describeAdvice(advice)
  const effects = next
    ? [`Gain: ${next.gain}`, `Latency: ${next.latency}`, `Failures: ${next.failures}`]
    : []
  return [
    h('p', {}, `Advice: ${summary}`, next && preset(next.spec)),
    ...[...effects, ...advice.notes.map(note => `Note: ${note}`)].map(text =>
      h('p', { class: 'dim note' }, text),
    ),
  ]
}
