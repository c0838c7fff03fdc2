// Formats the result of a case: one line with its figures, and one for each kind of problem.

import { latencyOf } from '../../support/measure.ts'
import type { Problem, Result } from './trial.ts'

const textLengthMax = 500
/** A problem that occurs in more steps than this is printed only once. */
const listedStepsMax = 8

export function formatResult(name: string, result: Result, ms: number): string {
  const { steps, peakRssMb, bystanderErrors, writeLatenciesMs, problems } = result
  const figures = [
    `peak RSS ${String(peakRssMb).padStart(4)} MB`,
    `${bystanderErrors} client errors`,
    `write p99 ${Math.round(latencyOf(writeLatenciesMs).p99Ms)} ms`,
    `${steps} steps in ${(ms / 1000).toFixed(1)} s`,
  ]
  const head = `${problems.length === 0 ? 'right' : 'WRONG'} ${name.padEnd(45)} ${figures.join(', ')}`
  const kinds = groupBy(problems, ({ text }) => text.slice(0, 200).replace(/\d+/g, ''))
  return [head, ...kinds.flatMap(formatKind)].join('\n        ')
}

/** The problems differ only in their numbers and their steps. */
function formatKind(problems: readonly Problem[]): readonly string[] {
  const lines = groupBy(problems, ({ step }) => step).map(group => {
    const { step, text } = group[0] as Problem
    const count = group.length > 1 ? ` (${group.length}×)` : ''
    return `${step}: ${text.slice(0, textLengthMax).replace(/\s+/g, ' ')}${count}`
  })
  if (lines.length <= listedStepsMax) return lines
  return [`${lines[0]}; the same in ${lines.length - 1} more steps`]
}

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): readonly (readonly T[])[] {
  const groups = new Map<string, T[]>()
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? []
    group.push(item)
    groups.set(keyOf(item), group)
  }
  return [...groups.values()]
}
