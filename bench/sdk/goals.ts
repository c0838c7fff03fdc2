// The SDK's performance goals, checked after a run. The report itself shows only figures.

import { type Goal, goalsText } from '../report/goals.ts'
import { rateRatio, type SdkResult, type SideName } from './result.ts'
import { sideTitles } from './section.ts'

const rateGoals: readonly (readonly [row: string, versus: SideName, min: number])[] = [
  ['callers:1', 'plt/logloom', 1.2],
  ['callers:64', 'plt/kafka', 6],
  ['keyed:12', 'plt/kafka', 1],
  ['keyed:1000', 'plt/kafka', 1.3],
  ['live:100', 'plt/kafka', 2],
  ['consume:12 group', 'plt/kafka', 1.5],
  ['consume:1000 group', 'plt/kafka', 1.5],
  ['bulk:1000', 'plt/kafka', 3],
  ['fanout:10000 single', 'nats', 1.3],
  ['fanout:10000 burst', 'nats', 3],
]

/** Memory per idle connection must not grow beyond that of 0.9.1. */
const memoryGoal = { workload: 'fanout:10000', kibMax: 12 } as const

/** Lists all goals. One whose workload or side did not run is shown as not measured. */
export function goalsTable({ rows, memory }: SdkResult): string {
  const rates = rateGoals.map(([name, versus, min]): Goal => {
    const row = rows.find(each => each.name === name)
    const value = row === undefined ? undefined : rateRatio(row, versus)?.median
    return { label: `${name}: rate versus ${sideTitles[versus]}`, value, min, isRequired: true }
  })
  const { workload, kibMax } = memoryGoal
  const value = memory.find(each => each.workload === workload)?.sides.sdk?.idle
  const label = `${workload}: KiB per idle connection`
  return goalsText([...rates, { label, value, max: kibMax, isRequired: true }])
}
