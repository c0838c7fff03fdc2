// Counts the results of tests. A test that was skipped or did not run fails its run.

import { relative } from 'node:path'

export interface Counts {
  readonly passed: number
  /** A description of each. */
  readonly failed: readonly string[]
  readonly skipped: readonly string[]
}

/** The part of vitest's JSON report that is used here. */
export interface Report {
  readonly testResults: readonly {
    readonly name: string
    readonly message: string
    readonly startTime: number
    readonly endTime: number
    readonly assertionResults: readonly {
      readonly fullName: string
      readonly status: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

export function sumCounts(all: readonly Counts[]): Counts {
  return {
    passed: all.reduce((sum, { passed }) => sum + passed, 0),
    failed: all.flatMap(({ failed }) => failed),
    skipped: all.flatMap(({ skipped }) => skipped),
  }
}

/** Counts a vitest run that was started for `paths`. */
export function countTests(
  { testResults }: Report,
  paths: readonly string[],
  exitCode: number | null,
): Counts {
  const failed: string[] = []
  const skipped: string[] = []
  let passed = 0
  for (const { name, message, assertionResults } of testResults) {
    const file = relative('.', name)
    if (message !== '') failed.push(`${file}: ${message}`)
    for (const { fullName, status, failureMessages } of assertionResults) {
      if (status === 'passed') passed++
      else if (status === 'failed') failed.push(`${file}: ${fullName}: ${failureMessages[0]}`)
      else skipped.push(`${file}: ${fullName}`)
    }
  }
  for (const path of paths) {
    if (!testResults.some(({ name }) => name.includes(path))) failed.push(`${path} did not run`)
  }
  // An unhandled error, for example, fails no test.
  if (failed.length === 0 && (exitCode !== 0 || passed === 0)) {
    failed.push(`vitest exited with ${exitCode} after ${passed} passed tests`)
  }
  return { passed, failed, skipped }
}

export function isGreen({ failed, skipped }: Counts): boolean {
  return failed.length + skipped.length === 0
}

export function formatCounts({ passed, failed, skipped }: Counts): string {
  return `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`
}
