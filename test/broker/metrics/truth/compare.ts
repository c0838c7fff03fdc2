// Compares the metrics of a cluster's brokers with expected values.
//
// A selector lists label values, as in `api=produce code=ok`, and stands for the sum of the series that have them. A
// histogram has the series `of=count` and `of=sum`. A selector that matches no series is a difference, so an absent
// series never passes for 0.

export type Range = readonly [min: number, max: number]
export type Value = number | Range
export type Values = Value | Readonly<Record<string, Value>>

export interface Check {
  /** The index of a broker. Default: the sum over all brokers. */
  readonly node?: number
  readonly selector: string
  /** Undefined if there must be no such series. */
  readonly value: Value | undefined
}

export interface Expectation {
  readonly checks: readonly Check[]
  /** Whether the series that no check selects must be 0. */
  readonly isComplete?: boolean
}

/** An expectation for each metric family, given what the test has observed. */
export type Table<Truth> = Readonly<Record<string, (truth: Truth) => Expectation>>

export interface Scenario<Truth> {
  readonly table: Table<Truth>
  /** Called before and after each scrape. */
  readonly observe: () => Promise<Truth>
  /** The HTTP address of each broker. */
  readonly urls: readonly string[]
  readonly token?: string
}

interface Sample {
  readonly node: number
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** The samples of all brokers, by family. */
export type Scrape = ReadonlyMap<string, readonly Sample[]>

/** The sum over all brokers. */
export function sum(values: Values): Expectation {
  return { checks: checksOf(values) }
}

/** Like {@link sum}, and all other series are 0. With `label`, the keys are the values of that label. */
export function only(values: Readonly<Record<string, Value>>, label?: string): Expectation {
  const checks = checksOf(values).map(check =>
    label === undefined ? check : { ...check, selector: `${label}=${check.selector}` },
  )
  return { checks, isComplete: true }
}

/** The values of each broker. */
export function each<Node>(
  nodes: readonly Node[],
  values: Values | ((node: Node) => Values),
): Expectation {
  const checks = nodes.flatMap((it, node) =>
    checksOf(typeof values === 'function' ? values(it) : values).map(check => ({ ...check, node })),
  )
  return { checks }
}

export const zero = (): Expectation => sum(0)
export const absent = (): Expectation => ({ checks: [{ selector: '', value: undefined }] })

export const atLeast = (min: number): Range => [min, Infinity]
export const near = (value: number, fraction: number): Range => [
  value * (1 - fraction),
  value * (1 + fraction),
]

/** A histogram of durations. The bounds of its sum catch a wrong unit. */
export function lasting(count: Value, secondsMax: number, selector = ''): Record<string, Value> {
  const secondsMin = 1e-5 * (typeof count === 'number' ? count : count[0])
  return { [`${selector} of=count`]: count, [`${selector} of=sum`]: [secondsMin, secondsMax] }
}

function checksOf(values: Values): readonly Check[] {
  if (typeof values === 'number' || Array.isArray(values))
    return [{ selector: '', value: values as Value }]
  return Object.entries(values).map(([selector, value]) => ({ selector, value }))
}

export function parseScrape(pages: readonly string[]): Scrape {
  const families = new Map<string, Sample[]>()
  for (const [node, page] of pages.entries()) {
    let family = ''
    for (const line of page.split('\n')) {
      family = /^# TYPE (\w+)/.exec(line)?.[1] ?? family
      if (family === '') continue
      const samples = families.getOrInsert(family, [])
      const [, name, text = '', value] = /^(\w+)(?:\{(.*)\})? (\S+)$/.exec(line) ?? []
      if (name === undefined || name === `${family}_bucket`) continue
      const labels = Object.fromEntries(text.matchAll(/(\w+)="(.*?)"/g).map(([, ...pair]) => pair))
      if (name !== family) labels.of = name.slice(family.length + 1)
      samples.push({ node, labels, value: Number(value) })
    }
  }
  return families
}

/** The truth may change during a scrape, so a value may be anywhere between the expectations before and after it. */
export function differences(
  samples: readonly Sample[],
  before: Expectation,
  after: Expectation,
): readonly string[] {
  const found: string[] = []
  const unselected = new Set(samples)
  for (const { node, selector, value } of after.checks) {
    const selected = samples.filter(
      sample => (node ?? sample.node) === sample.node && matches(selector, sample),
    )
    for (const sample of selected) unselected.delete(sample)
    const actual = selected.length === 0 ? undefined : total(selected.map(it => it.value))
    const earlier = before.checks.find(it => it.node === node && it.selector === selector)
    const bounds = [value ?? [], earlier?.value ?? []].flat()
    const [min, max] = [Math.min(...bounds), Math.max(...bounds)]
    if (actual === undefined ? value === undefined : actual >= min && actual <= max) continue
    const expected = value === undefined ? 'absent' : min === max ? min : `${min} to ${max}`
    const where = node === undefined ? '' : ` on broker ${node}`
    found.push(`{${selector}}${where} is ${actual ?? 'absent'} instead of ${expected}`)
  }
  if (after.isComplete === true)
    for (const { labels, node, value } of unselected)
      if (value !== 0)
        found.push(`${JSON.stringify(labels)} on broker ${node} is ${value} instead of 0`)
  return found
}

function matches(selector: string, { labels }: Sample): boolean {
  return selector.matchAll(/(\w+)=(\S*)/g).every(([, label = '', value]) => labels[label] === value)
}

/** From the strongest to the weakest. */
export const strengths = ['exact', 'bounded', 'zero', 'absent'] as const
export type Strength = (typeof strengths)[number]

/** An expectation is `exact` if it has no range, and a value other than 0. */
export function strengthOf({ checks }: Expectation): Strength {
  const values = checks.map(({ value }) => value).filter(value => value !== undefined)
  if (values.length === 0) return 'absent'
  if (values.every(value => value === 0)) return 'zero'
  return values.every(value => typeof value === 'number') ? 'exact' : 'bounded'
}

export function total(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0)
}
