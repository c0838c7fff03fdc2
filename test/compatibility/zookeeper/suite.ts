// The interface of a test suite, and the adapter for suites that run in another program.

import { withControlServer } from './control-server.ts'
import { makeDirectory, startProgram } from './program.ts'
import type { Environment } from './server.ts'

export interface TestResult {
  readonly name: string
  readonly seconds: number
  /** Absent if the test passed. A skipped test counts as failed. */
  readonly failure?: string
}

export interface Suite {
  list(env: Environment): Promise<readonly string[]>
  run(env: Environment, names: readonly string[], report: (r: TestResult) => void): Promise<void>
}

/** Allows for the slowest test on a loaded machine. */
const silenceMsMax = 600_000

/**
 * A suite whose program prints one line for each test: `TEST name` when it lists them, and
 * `RESULT name seconds [failure]` when it runs them. It gets the port of a control server in CONTROL_PORT, and a
 * directory for the servers' data in DATA_DIRECTORY.
 */
export function externalSuite(
  commandOf: (env: Environment, names: readonly string[] | undefined) => readonly string[],
  variables: Readonly<Record<string, string>> = {},
): Suite {
  /** @returns a function that throws with the end of the program's output */
  const execute = (
    env: Environment,
    names: readonly string[] | undefined,
    onLine: (words: readonly string[]) => void,
  ): Promise<() => void> =>
    withControlServer(env, async port => {
      const program = startProgram(commandOf(env, names), {
        ...variables,
        CONTROL_PORT: String(port),
        DATA_DIRECTORY: makeDirectory(),
      })
      const timer = setTimeout(() => void program.kill(), silenceMsMax)
      program.onLine(line => {
        if (line.startsWith('RESULT ')) timer.refresh()
        onLine(line.split(' '))
      })
      await program.exited.finally(() => clearTimeout(timer))
      return () => program.assertRunning()
    })
  return {
    list: async env => {
      const names: string[] = []
      const fail = await execute(env, undefined, ([tag, name = '']) => {
        if (tag === 'TEST') names.push(name)
      })
      if (names.length === 0) fail()
      return names.sort()
    },
    run: async (env, names, report) => {
      let count = 0
      const fail = await execute(env, names, ([tag, name = '', seconds, ...words]) => {
        if (tag !== 'RESULT') return
        count++
        const failure = words.length === 0 ? {} : { failure: words.join(' ') }
        report({ name, seconds: Number(seconds), ...failure })
      })
      if (count !== names.length) fail()
    },
  }
}

/** A suite of functions that throw if they fail. */
export function localSuite(
  tests: Readonly<Record<string, (env: Environment) => Promise<void>>>,
): Suite {
  return {
    list: () => Promise.resolve(Object.keys(tests)),
    run: async (env, names, report) => {
      for (const name of names) {
        const start = performance.now()
        const failure = await tests[name]?.(env).then(
          () => ({}),
          (error: Error) => ({ failure: error.message }),
        )
        report({ name, seconds: (performance.now() - start) / 1000, ...failure })
      }
    },
  }
}
