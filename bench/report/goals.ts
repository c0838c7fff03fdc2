// Formats performance goals as met or missed, for the terminal.

import { number, table } from './text.ts'

export type Goal = {
  readonly label: string
  /** Undefined if it was not measured; the goal is then omitted. */
  readonly value: number | undefined
} & ({ readonly min: number } | { readonly max: number })

export function goalsText(goals: readonly Goal[]): string {
  const rows = goals.flatMap(goal => {
    const { label, value } = goal
    if (value === undefined) return []
    const [bound, isMet] =
      'min' in goal ? [`≥ ${goal.min}`, value >= goal.min] : [`≤ ${goal.max}`, value <= goal.max]
    return [[label, number(value), bound, isMet ? 'met' : 'MISSED']]
  })
  return rows.length === 0 ? '' : table(['goal', 'measured', 'bound', 'outcome'], rows)
}
