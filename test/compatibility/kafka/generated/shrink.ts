// Shrinks a failing sequence: it removes steps, then the elements of their lists, while the same difference remains.

import type { Failure } from './sequence.ts'
import type { Step } from './step.ts'

/** The lists in a step whose elements are independent. */
const lists = ['batches', 'positions', 'forgotten', 'partitions', 'offsets', 'changes', 'configs']

/** Identifies a kind of difference by the operation and field, and for an error code by the two codes. */
export function signatureOf({ differences: [first], steps }: Failure): string {
  const field = first?.path.replaceAll(/\[.*?]/g, '[]').replace(/^delayed\.\w+/, 'delayed') ?? ''
  const codes = field.endsWith('errorCode')
    ? ` ${String(first?.kafka)} ${String(first?.logloom)}`
    : ''
  return `${steps.at(-1)?.op} ${field}${codes}`
}

/** @returns a failure from which no single step or list element can be removed */
export async function shrink(
  failure: Failure,
  run: (steps: readonly Step[]) => Promise<Failure | undefined>,
): Promise<Failure> {
  let best = failure
  const attempt = async (steps: readonly Step[]): Promise<boolean> => {
    const found = await run(steps)
    if (found === undefined || signatureOf(found) !== signatureOf(failure)) return false
    best = found
    return true
  }
  // A difference that depends on timing is reported in full.
  if (!(await attempt(failure.steps))) return failure
  for (let size = Math.ceil(best.steps.length / 2); size > 1; size = Math.ceil(size / 2))
    await removeSteps(size)
  for (let before: Failure | undefined; before !== best; ) {
    before = best
    await removeSteps(1)
    for (let i = 0; i < best.steps.length; i++) {
      for (const step of smallerSteps(best.steps[i] as Step)) {
        if (await attempt(best.steps.with(i, step))) break
      }
    }
  }
  return best

  /** From the end, since later steps depend on earlier ones. The last step stays. */
  async function removeSteps(size: number): Promise<void> {
    for (
      let end = best.steps.length - 1;
      end > 0;
      end = Math.min(end - size, best.steps.length - 1)
    )
      await attempt(best.steps.filter((_, i) => i < end - size || i >= end))
  }
}

function smallerSteps(step: Step): readonly Step[] {
  return Object.entries(step).flatMap(([name, list]) =>
    lists.includes(name) && Array.isArray(list) && list.length > 1
      ? list.map((_, i) => ({ ...step, [name]: list.toSpliced(i, 1) }))
      : [],
  )
}
