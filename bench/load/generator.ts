// Starts a load generator process and sends it commands. Scenarios create their record load this way: load.ts describes
// a load, shapes.ts runs it, and drivers/ has a small adapter for each system.

import { type ProcessOptions, scriptOf, startProcess } from '../../test/harness/processes.ts'
import type { Commands } from './commands.ts'
import type { Limit, Load, LoadResult, Target } from './load.ts'

export interface LoadGenerator {
  readonly pid: number
  /** Executes one of {@link Commands}. Calls must not overlap. @throws with the process's error if it fails */
  call<C extends keyof Commands>(
    command: C,
    ...args: Parameters<Commands[C]>
  ): Promise<Awaited<ReturnType<Commands[C]>>>
  /** Idempotent. */
  stop(): Promise<void>
}

/** Resolves once the process is connected to all targets. */
export async function startGenerator(
  targets: readonly Target[],
  options?: ProcessOptions,
): Promise<LoadGenerator> {
  const child = startProcess(scriptOf('bench/load/main.js'), [JSON.stringify(targets)], options)
  await child.line()
  return {
    pid: child.pid,
    call: async (command, ...args) => {
      child.writeLine(JSON.stringify([command, ...args]))
      return JSON.parse(await child.line()).result
    },
    stop: () => child.stop(),
  }
}

/** Runs `work` with a new generator, and stops that afterwards. */
export async function withGenerator<T>(
  targets: readonly Target[],
  work: (generator: LoadGenerator) => Promise<T>,
): Promise<T> {
  const generator = await startGenerator(targets)
  try {
    return await work(generator)
  } finally {
    await generator.stop()
  }
}

/** Runs one load in a new process. */
export function produceOnce(target: Target, load: Load, limit: Limit): Promise<LoadResult> {
  return withGenerator([target], generator => generator.call('produce', load, limit))
}
