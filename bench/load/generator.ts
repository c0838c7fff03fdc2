// Starts a load generator process and sends it commands. Scenarios create their record load this way: load.ts describes
// a load, shapes.ts runs it, and drivers/ has a small adapter for each system.

import type { ProcessOptions } from '../../test/harness/processes.ts'
import type { Commands } from './commands.ts'
import type { Limit, Load, LoadResult, Target } from './load.ts'
import { type Remote, startRemote } from './remote-calls.ts'

export type LoadGenerator = Remote<Commands>

/** Resolves once the process is connected to all targets. */
export function startGenerator(
  targets: readonly Target[],
  options?: ProcessOptions,
): Promise<LoadGenerator> {
  return startRemote('bench/load/main.js', targets, options)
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
