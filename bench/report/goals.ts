// Formats performance goals as met or missed, for the terminal.

import { number, table } from './text.ts'

export type Goal = {
  readonly label: string
  /** Undefined if it was not measured; the goal is then omitted, unless it `isRequired`. */
  readonly value: number | undefined
  readonly isRequired?: boolean
} & ({ readonly min: number } | { readonly max: number })

export function goalsText(goals: readonly Goal[]): string {
  const rows = goals.flatMap(goal => {
    const { label, value } = goal
    const bound = 'min' in goal ? `≥ ${goal.min}` : `≤ ${goal.max}`
    if (value === undefined) return goal.isRequired ? [[label, '–', bound, 'NOT MEASURED']] : []
    const isMet = 'min' in goal ? value >= goal.min : value <= goal.max
    return [[label, number(value), bound, isMet ? 'met' : 'MISSED']]
  })
  return rows.length === 0 ? '' : table(['goal', 'measured', 'bound', 'outcome'], rows)
}
