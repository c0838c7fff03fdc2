// What the two test lists consist of: the stages of `.ci/run` and the parts of `.ci/full`.

import type { ReleaseName } from '../compatibility/upgrade/releases.ts'

/** Its steps run in the order of these fields. */
export interface Stage {
  /** An npm script. `test` runs the files of quick-list.ts. */
  readonly script?: 'check' | 'test'
  /** Tests that are not long, by the start of their path, to repeat on newer major versions of Node. */
  readonly onNode?: { readonly majors: readonly number[]; readonly paths: readonly string[] }
  /** Test files. */
  readonly files?: readonly string[]
  /** Long test files that another stage has too, with the variables that make them generate more cases. */
  readonly longer?: {
    readonly env: Readonly<Record<string, string>>
    readonly files: readonly string[]
  }
  readonly programs?: readonly Program[]
  /** A release whose tests and types the compatibility guard checks against this build. */
  readonly guard?: ReleaseName
  /** How many files or programs run at once. Default: 2. */
  readonly workers?: number
  /**
   * `background`: its files run beside the later stages at a low CPU priority, so their results must not depend on
   * timing. `exclusive`: it starts once the background stages have ended.
   */
  readonly schedule?: 'background' | 'exclusive'
}

export type TestList = Readonly<Record<string, Stage>>

/** A module under test/ without its extension, and its arguments. It exits with 1 if a check fails. */
export type Program = readonly [module: string, ...args: string[]]

/** Where `.ci/setup` has installed the tools. */
export const toolsDirectory = process.env['LOGLOOM_TEST_TOOLS'] ?? ''

/** Like {@link testFiles}, for long tests. */
export function longFiles(namesByFolder: Readonly<Record<string, string>>): readonly string[] {
  return testFiles(namesByFolder).map(file => file.replace(/\.test\.ts$/, '.long$&'))
}

/** The paths of test files, from their names by folder. */
export function testFiles(namesByFolder: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(namesByFolder).flatMap(([folder, names]) =>
    names.split(/\s+/).map(name => `test/${folder}/${name}.test.ts`),
  )
}

/** Runs third-party clients of a protocol. */
export function clients(protocol: 'kafka' | 'zookeeper', ...args: readonly string[]): Program {
  return [`compatibility/${protocol}/run`, `${toolsDirectory}/${protocol}`, ...args]
}

/** Runs the recovery test for events on this number of nodes. Each has its own process, and counts as one result. */
export function recoveries(nodes: 1 | 3, events: string): readonly Program[] {
  return events
    .split(/\s+/)
    .map(event => ['compatibility/recovery/main', `--events=^${event}/${nodes}`])
}
