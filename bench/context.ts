// Services for a scenario: temporary directories, cleanup and progress reports.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { machineCpuMs } from '../test/harness/process-usage.ts'

export interface BenchContext {
  /** Creates an empty directory on the disk being measured. */
  directory(name: string): string
  /** Removes a directory before the scenario ends. */
  remove(directory: string): void
  /** Registers a cleanup that always runs when the scenario ends, in reverse order of registration. */
  defer(cleanup: () => Promise<void> | void): void
  /** Reports progress. */
  readonly tick: (message: string) => void
}

const prefix = 'logloom-bench-'
/** The type that statfs reports for tmpfs, where a sync costs nothing. */
const tmpfs = 0x01_02_19_94

/**
 * Parent of the data directories: BENCH_DIR, else the system's temporary directory, else (if that is a tmpfs) the
 * current directory.
 */
export function benchRoot(): string {
  const { BENCH_DIR } = process.env
  if (BENCH_DIR !== undefined && BENCH_DIR !== '') return resolve(BENCH_DIR)
  return statfsSync(tmpdir()).type === tmpfs ? resolve('.') : tmpdir()
}

/** Creates this run's directory, after removing those of dead runs. */
export function makeRunDirectory(): string {
  const root = benchRoot()
  for (const name of readdirSync(root)) {
    const pid = new RegExp(`^${prefix}(\\d+)-`).exec(name)?.[1]
    if (pid !== undefined && !isAlive(Number(pid)))
      rmSync(join(root, name), { recursive: true, force: true })
  }
  return mkdtempSync(join(root, `${prefix}${process.pid}-`))
}

/** Runs `work` with a context, and cleans up afterwards. */
export async function withContext<T>(
  root: string,
  tick: (message: string) => void,
  work: (context: BenchContext) => Promise<T>,
): Promise<T> {
  const cleanups: (() => Promise<void> | void)[] = []
  const scenarioRoot = mkdtempSync(join(root, 'scenario-'))
  try {
    return await work({
      directory: name => mkdtempSync(join(scenarioRoot, `${name}-`)),
      remove: directory => rmSync(directory, { recursive: true, force: true }),
      defer: cleanup => cleanups.push(cleanup),
      tick,
    })
  } finally {
    // Run every cleanup, even if one fails, so that nothing keeps running. The scenario's own failure is the one to
    // report.
    for (const cleanup of cleanups.reverse()) await Promise.resolve(cleanup()).catch(() => {})
    rmSync(scenarioRoot, { recursive: true, force: true })
  }
}

/** Flushes the page cache, so that writeback does not slow down the next measurement. */
export function flushPageCache(): void {
  execFileSync('sync')
}

/** Skips small files, and Kafka's memory-mapped indexes. Needs GNU dd, but not root. */
export function evictFromPageCache(directory: string): void {
  flushPageCache()
  const files = [
    '-type',
    'f',
    '-size',
    '+64k',
    '!',
    '-name',
    '*.index',
    '!',
    '-name',
    '*.timeindex',
  ]
  const evict = ['dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none']
  execFileSync('find', [directory, '-ignore_readdir_race', ...files, '-exec', ...evict, ';'])
}

/** @returns a function that flushes the page cache, and gives the whole machine's CPU time in ms since this call */
export function trackMachine(): () => number {
  const before = machineCpuMs()
  return () => {
    flushPageCache()
    return machineCpuMs() - before
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/**
 * Measures the sides of a comparison in interleaved rounds, so that background load affects them alike. The starting
 * side rotates each round.
 * @returns each side's measurements, in order
 */
export async function alternate<S, T>(
  context: BenchContext,
  rounds: number,
  sides: readonly S[],
  measure: (side: S, round: number) => Promise<T>,
): Promise<readonly (readonly T[])[]> {
  const results: T[][] = sides.map(() => [])
  for (let round = 0; round < rounds; round++) {
    for (let n = 0; n < sides.length; n++) {
      const i = (n + round) % sides.length
      results[i]?.push(await measure(sides[i] as S, round))
    }
    context.tick(`round ${round + 1} of ${rounds}`)
  }
  return results
}
