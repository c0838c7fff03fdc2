// A target is what the runner selects, schedules and records: a test file, or a run that a `*.runs.ts` file declares.

import { execFileSync } from 'node:child_process'

export type Command = readonly [program: string, ...args: string[]]

export interface Target {
  /** The path of a test file, or the path of a `*.runs.ts` file and the name of the run. */
  readonly name: string
  /** The file that declares it. */
  readonly file: string
  /** The folders or files that it tests: its own folder without `test/`, and those that it names. */
  readonly areas: readonly string[]
  /**
   * When `.ci/run` includes it: always, after a change in one of its areas, or never. A run with fresh seeds is `full`,
   * because a change must not fail for an older fault.
   */
  readonly when: 'gate' | 'changed' | 'full'
  /**
   * `light` targets are short or mostly wait, so three run at once on two cores. `timing` targets assert on latency or
   * memory, and run alone.
   */
  readonly load: 'light' | 'heavy' | 'timing'
  readonly action: Action
}

export type Action = { readonly kind: 'short' } | VitestAction | ProgramAction

/** It exits with 1 if a check fails. */
export interface ProgramAction {
  readonly kind: 'program'
  readonly command: Command
  /** It gets the CLI bundle that the long tests share, in `LOGLOOM_TEST_CLI`. */
  readonly sharesCli?: true
}

export interface VitestAction {
  readonly kind: 'vitest'
  /** Test files, or the start of their paths. */
  readonly paths: readonly string[]
  readonly env?: Readonly<Record<string, string>>
}

/** An element of the array `runs` that a `*.runs.ts` file exports. By default it is `changed` and `heavy`. */
export interface Run extends Partial<Pick<Target, 'areas' | 'when' | 'load'>> {
  readonly name: string
  readonly action: Action
}

/** Runs a module of test/, given without its extension. */
export function program(module: string, ...args: readonly string[]): ProgramAction {
  return { kind: 'program', command: ['node', `dist/test/${module}.js`, ...args] }
}

/** A seed that differs for each commit, so that a failure can be replayed. */
export function freshSeed(): number {
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' })
  return Number.parseInt(commit.slice(0, 7), 16)
}
