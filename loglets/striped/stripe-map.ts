// Maps positions of a striped loglet to its stripes (architecture.md 4.4 "striped"). Pure arithmetic, and the only
// place that defines the mapping. As in RAID, the consecutive positions on one stripe are a stripe unit.
//
//   position    0  1  2  3  4  5  6  7  8 ...      of 3 stripes, with a unit of 2
//   stripe      0  0  1  1  2  2  0  0  1
//   local       0  1  0  1  0  1  2  3  2

export class StripeMap {
  readonly stripes: number
  /** The number of positions in a stripe unit. */
  readonly unit: number

  constructor(stripes: number, unit = 1) {
    this.stripes = stripes
    this.unit = unit
  }

  stripeOf(at: number): number {
    return this.unitsBelow(at) % this.stripes
  }

  localOf(at: number): number {
    return Math.floor(at / (this.stripes * this.unit)) * this.unit + (at % this.unit)
  }

  globalOf(stripe: number, local: number): number {
    if (local === Infinity) return local
    return (this.unitsBelow(local) * this.stripes + stripe) * this.unit + (local % this.unit)
  }

  /** Number of positions of `stripe` below `at`. Converts a global trim point, tail or range end to a local one. */
  localBelow(stripe: number, at: number): number {
    if (at <= 0 || at === Infinity) return Math.max(0, at)
    const { stripes, unit } = this
    const rest = at % (stripes * unit)
    return (at - rest) / stripes + Math.min(unit, Math.max(0, rest - stripe * unit))
  }

  /** The number of whole units below a global or local position. */
  unitsBelow(at: number): number {
    return Math.floor(at / this.unit)
  }

  /** The end of the unit that has this global or local position. */
  unitEnd(at: number): number {
    return (this.unitsBelow(at) + 1) * this.unit
  }

  /** The first position that is not filled, given the tail of each stripe. */
  openTail(tails: readonly number[]): number {
    let tail = Number.POSITIVE_INFINITY
    for (let i = 0; i < this.stripes; i++) {
      const at = this.globalOf(i, tails[i] as number)
      if (at < tail) tail = at
    }
    return tail
  }
}
