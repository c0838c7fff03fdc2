// The results of the guard's checks, and their comparison with the accepted differences.

import type { Counts } from '../../../ci/counts.ts'

/** Absolute paths without symbolic links. */
export interface Folders {
  /** The built release. */
  readonly release: string
  /** The built checkout under test. */
  readonly checkout: string
  readonly temporary: string
}

export interface Result {
  /** The part (`samples` or `exports`), a colon, and the check. */
  readonly name: string
  /** Undefined if the check has passed. */
  readonly failure: string | undefined
}

/** The name of a failing check, and a part of its message, so that another failure is not accepted. */
export type Check = readonly [name: string, message: string]

export interface AcceptedDifference {
  readonly reason: string
  readonly checks: readonly Check[]
}

export interface Verdict extends Counts {
  /** Accepted differences do not count as passed. */
  readonly accepted: readonly string[]
}

/** One result for each failure, so that each is accepted separately, or one that has passed. */
export function toResults(name: string, failures: readonly string[]): readonly Result[] {
  return (failures.length > 0 ? failures : [undefined]).map(failure => ({ name, failure }))
}

/** An accepted difference fails if it does not occur. */
export function evaluateResults(
  results: readonly Result[],
  differences: readonly AcceptedDifference[],
): Verdict {
  const expected = differences.flatMap(({ reason, checks }) =>
    checks.map(([name, message]) => ({ name, message, reason })),
  )
  const accepted: string[] = []
  const failed: string[] = []
  for (const { name, failure } of results) {
    if (failure === undefined) continue
    const entry = expected.find(each => each.name === name && failure.includes(each.message))
    if (entry === undefined) failed.push(`${name}\n  ${failure}`)
    else accepted.push(`${name}\n  ${entry.reason}`)
  }
  for (const { name, message } of expected) {
    const differs = results.some(
      result => result.name === name && result.failure?.includes(message),
    )
    if (differs) continue
    const problem = results.some(result => result.name === name)
      ? `does not fail with "${message}"`
      : 'did not run'
    failed.push(`${name}\n  is listed in accepted-differences.ts, but ${problem}`)
  }
  const passed = results.filter(({ failure }) => failure === undefined).length
  return { passed, accepted, failed, skipped: [] }
}
