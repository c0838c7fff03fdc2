import type { FieldDifference } from '../compare/differences.ts'
import type { Fact } from './clients.ts'
import type { Step } from './step.ts'

export interface Observed extends FieldDifference {
  readonly step: Step
  readonly facts: ReadonlySet<Fact>
}
export interface AcceptedDifference {
  readonly manual: string
  readonly matches: (observed: Observed) => boolean
  readonly endsSequence?: true
}
export const acceptedDifferences: readonly AcceptedDifference[] = [
  { manual: 'dup', matches: o => o.path.endsWith('logAppendTimeMs') && o.facts.has('duplicate') },
  { manual: 'start', matches: o => o.path === 'startTimeMs' },
  {
    manual: 'txncode',
    matches: o => [48, 120].includes(o.kafka as number) && [48, 120].includes(o.logloom as number),
  },
]
export function findAccepted(observed: Observed): AcceptedDifference | undefined {
  return acceptedDifferences.find(({ matches }) => matches(observed))
}
