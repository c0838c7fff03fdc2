// Compares two graphs of types, which may be recursive, by a format's rules.
//
// Each pair of types is compared once. A pair that is met again during its own comparison is assumed to be compatible,
// and if that proves wrong, the successes since then are forgotten. The rules are generators, so that a long chain of
// types does not use the call stack.

export interface Reason {
  /** Relative to the pair of types. */
  readonly path: string
  readonly text: string
}

/** Yields a pair to get its reasons. */
export type Steps<T, Result = readonly Reason[]> = Generator<
  readonly [reader: T, writer: T],
  Result,
  readonly Reason[]
>

export const reasonsMax = 20
const stepsMax = 200_000
const pathLengthMax = 300

/** Returns a function that counts steps, and throws after too many. */
export function stepCounter(task: string): (count?: number) => void {
  let steps = 0
  return (count = 1) => {
    steps += count
    if (steps > stepsMax)
      throw new Error(`${task} takes more than ${stepsMax} steps (stepsMax): use smaller unions`)
  }
}

export const reason = (text: string, path = ''): Reason[] => [{ path, text }]

/** Compares a pair that is at `path` in the current one. */
export function* at<T>(path: string, reader: T, writer: T): Steps<T> {
  const reasons = yield [reader, writer]
  return reasons.map(each => ({ path: path + each.path, text: each.text }))
}

/** The reasons as sentences. `root` starts each path. */
export function compareGraphs<T>(
  root: string,
  pair: readonly [reader: T, writer: T],
  rules: (reader: T, writer: T) => Steps<T>,
): string[] {
  type Results = Map<T, readonly Reason[]>
  const known = new Map<T, Results>()
  const assumed: (readonly [Results, T])[] = []
  const stack: { steps: Steps<T>; results: Results; writer: T; assumedBefore: number }[] = []
  const countStep = stepCounter('comparing the schemas')
  const enter = ([reader, writer]: readonly [T, T]): readonly Reason[] => {
    countStep()
    const results: Results = known.get(reader) ?? new Map()
    if (!results.has(writer)) {
      known.set(reader, results.set(writer, []))
      stack.push({ steps: rules(reader, writer), results, writer, assumedBefore: assumed.length })
      assumed.push([results, writer])
    }
    return results.get(writer) ?? []
  }
  let reasons = enter(pair)
  for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
    const step = top.steps.next(reasons)
    if (!step.done) {
      reasons = enter(step.value)
      continue
    }
    stack.pop()
    reasons = step.value.slice(0, reasonsMax)
    if (reasons.length === 0) continue
    for (const [results, writer] of assumed.splice(top.assumedBefore)) results.delete(writer)
    top.results.set(top.writer, reasons)
  }
  return [...new Set(reasons.map(({ path, text }) => sentence(root + path, text)))]
}

export function sentence(path: string, text: string): string {
  return `At ${path.length > pathLengthMax ? `…${path.slice(-pathLengthMax)}` : path}, ${text}.`
}
