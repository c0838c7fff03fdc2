// Runs targets on all cores, within a time limit. The longest start first, so that the run does not end waiting for one
// of them, and timing tests run alone at the end.

import type { Target } from './target.ts'

/** One process: a target, or several short test files, which share the cost of loading the broker. */
export type Batch = readonly [Target, ...Target[]]

export interface Pool {
  readonly cores: number
  readonly estimateSeconds: (target: Target) => number
  /** Never rejects. */
  run(batch: Batch): Promise<void>
  nowSeconds(): number
}

/** Each process spends about 5 s of CPU on loading the broker. */
const batchSecondsMax = 90

/** Runs all targets. */
export async function runAll(targets: readonly Target[], pool: Pool): Promise<void> {
  await runBatches(toBatches(targets, pool), pool, () => true)
}

/**
 * Runs as many targets as fit before `endSeconds`, preferring the earlier ones.
 * @returns those that it left out
 */
export async function runUntil(
  targets: readonly Target[],
  pool: Pool,
  endSeconds: number,
): Promise<readonly Target[]> {
  const remaining = new Set(targets)
  const secondsLeft = (): number => endSeconds - pool.nowSeconds()
  const start = (batch: Batch): boolean => {
    if (sumSeconds(batch, pool) > secondsLeft()) return false
    for (const target of batch) remaining.delete(target)
    return true
  }
  // A round plans only half of the time that is left, so the preferred targets also run on a slower machine.
  for (let before = -1; before !== remaining.size; ) {
    before = remaining.size
    const round = planRound([...remaining], pool, secondsLeft())
    await runBatches(toBatches(round, pool), pool, start)
  }
  return [...remaining]
}

function planRound(targets: readonly Target[], pool: Pool, secondsLeft: number): readonly Target[] {
  const round: Target[] = []
  let planned = 0
  for (const target of targets) {
    const seconds = pool.estimateSeconds(target)
    const share = target.load === 'timing' ? seconds : seconds / pool.cores
    if (seconds > secondsLeft || planned + share > secondsLeft) continue
    round.push(target)
    planned += share
    if (planned > secondsLeft / 2 && round.length >= pool.cores) break
  }
  return round
}

function sumSeconds(batch: readonly Target[], pool: Pool): number {
  return batch.reduce((sum, target) => sum + pool.estimateSeconds(target), 0)
}

/** @returns the longest first */
function toBatches(targets: readonly Target[], pool: Pool): readonly Batch[] {
  const batches: Batch[] = []
  let shared: [Target, ...Target[]] | undefined
  for (const target of targets) {
    if (target.action.kind !== 'short') batches.push([target])
    else if (shared !== undefined && sumSeconds([...shared, target], pool) <= batchSecondsMax) {
      shared.push(target)
    } else {
      shared = [target]
      batches.push(shared)
    }
  }
  return batches.sort((a, b) => sumSeconds(b, pool) - sumSeconds(a, pool))
}

/** @param start returns false to leave a batch out */
async function runBatches(
  batches: readonly Batch[],
  pool: Pool,
  start: (batch: Batch) => boolean,
): Promise<void> {
  const queue = batches.filter(([{ load }]) => load !== 'timing')
  const work = async (accepts: (batch: Batch) => boolean): Promise<void> => {
    for (let at = queue.findIndex(accepts); at >= 0; at = queue.findIndex(accepts)) {
      const [batch] = queue.splice(at, 1) as [Batch]
      if (start(batch)) await pool.run(batch)
    }
  }
  // One more worker than cores takes only light batches, because they often wait for timers and disks.
  await Promise.all([
    ...Array.from({ length: pool.cores }, () => work(() => true)),
    work(([{ load }]) => load === 'light'),
  ])
  for (const batch of batches) {
    if (batch[0].load === 'timing' && start(batch)) await pool.run(batch)
  }
}
