// Named quantities, and the rule that tells a leak from a fluctuation.

/** A name that ends in ` bytes` is a size. Any other counts things. */
export class Counts extends Map<string, number> {
  /** Help to find the cause of a leak, by name without ` bytes`. */
  readonly details = new Map<string, string>()

  add(name: string, amount = 1): void {
    this.set(name, (this.get(name) ?? 0) + amount)
  }
}

export interface Leak {
  readonly name: string
  readonly details: string | undefined
  /** One for each period. */
  readonly values: readonly number[]
}

/** Half of what a leak on a single node adds. */
const itemsPerRound = 0.5
/** Sizes also grow because positions and ids get more digits. */
const bytesPerRound = 32

/**
 * The quantities that grew from each period to the next. A period has the length of `rounds`, and is represented by the
 * lowest of its samples, which ignores garbage that is about to be collected.
 */
export function findLeaks(
  periods: readonly (readonly Counts[])[],
  rounds: number,
): readonly Leak[] {
  const last = periods.at(-1)?.[0] ?? new Counts()
  return [...last.keys()].flatMap(name => {
    const values = periods.map(samples => Math.min(...samples.map(each => each.get(name) ?? 0)))
    const growthMin = rounds * (name.endsWith(' bytes') ? bytesPerRound : itemsPerRound)
    const isGrowing = values
      .slice(1)
      .every((value, i) => value - (values[i] as number) >= growthMin)
    return isGrowing
      ? [{ name, values, details: last.details.get(name.replace(/ bytes$/, '')) }]
      : []
  })
}

/** Replaces each word that may be a number or an id with `#`. */
export function toPattern(name: string): string {
  return name.replace(/[a-z]*\d[a-z\d]*|\b[a-f]{6,}\b/gi, '#')
}
