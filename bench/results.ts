// Reads and writes bench/results/NAME.json: each scenario's latest result and the run that produced it.

import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Machine } from './machine.ts'
import type { Mode } from './scenario.ts'

export interface Run {
  /** ISO start time of the command, shared by all of its scenarios. */
  readonly begun: string
  readonly command: string
  readonly commit: string
  /** Logloom's, with `+` if the build has unreleased changes. */
  readonly version: string
  readonly machine: Machine
}

/** Outcome of the latest attempt. */
export type Outcome =
  | { readonly kind: 'ok' }
  | { readonly kind: 'failed' | 'not run'; readonly reason: string; readonly run: Run }

export interface StoredResult {
  readonly scenario: string
  readonly outcome: Outcome
  /** The latest figures, even if a later attempt failed; absent if there never were any. */
  readonly measured?: {
    readonly run: Run
    readonly mode: Mode
    readonly seconds: number
    readonly params: unknown
    readonly result: unknown
  }
}

export function writeResult(directory: string, result: StoredResult): void {
  mkdirSync(directory, { recursive: true })
  const path = join(directory, `${result.scenario}.json`)
  writeFileSync(`${path}.new`, `${JSON.stringify(result, roundedNumbers, 1)}\n`)
  renameSync(`${path}.new`, path)
}

/** @throws with the file name if a file is not valid JSON */
export function readResults(directory: string): ReadonlyMap<string, StoredResult> {
  const results = new Map<string, StoredResult>()
  for (const name of namesIn(directory)) {
    const path = join(directory, name)
    try {
      const result = JSON.parse(readFileSync(path, 'utf8')) as StoredResult
      results.set(result.scenario, result)
    } catch (cause) {
      throw new Error(`${path} is not a valid result: delete it and run its scenario again`, {
        cause,
      })
    }
  }
  return results
}

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
      .filter(name => name.endsWith('.json'))
      .sort()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

/** More than six digits would be meaningless here. */
function roundedNumbers(_key: string, value: unknown): unknown {
  return typeof value === 'number' && !Number.isSafeInteger(value)
    ? Number(value.toPrecision(6))
    : value
}
