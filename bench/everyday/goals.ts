// The goals of the `everyday` scenario, checked after a run. The report itself shows only figures.

import { type Goal, goalsText } from '../report/goals.ts'
import { type EverydayResult, type Measurement, ratioTo } from './result.ts'
import { rows } from './rows.ts'
import { sideTitles } from './section.ts'

/** A row's goal applies to both of its inputs. One whose other side did not run is shown as not measured. */
export function goalsTable({ measurements }: EverydayResult): string {
  return goalsText(measurements.flatMap(each => goalOf(each) ?? []))
}

function goalOf(measurement: Measurement): Goal | undefined {
  const row = rows.find(({ name }) => name === measurement.row)
  if (row?.goal === undefined) return undefined
  const { goal, name, peers } = row
  const side = 'gain' in goal ? 'baseline' : peers[0]
  const figure = 'cpu' in goal ? 'cpu' : 'rate'
  const title = side === 'baseline' ? 'a baseline of 0.24.0' : sideTitles[side]
  return {
    label: `${name}, ${measurement.size}: ${figure} versus ${title}`,
    value: ratioTo(measurement, side, figure)?.median,
    isRequired: true,
    ...('cpu' in goal ? { max: goal.cpu } : { min: 'gain' in goal ? goal.gain : goal.rate }),
  }
}
