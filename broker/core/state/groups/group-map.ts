// A map by group name, with limits on its entries and on the memory that their names use.

import { limitReached, type Rejection } from '../decisions.ts'
import { SizedMap } from '../heap-size.ts'

/** The limit on the number of groups is enough to bound names up to this length. */
const shortNameLengthMax = 249
/** Total length of the longer names in one map. It also bounds lookups: V8 hashes very long strings by length only. */
export const longGroupNamesLengthMax = 8_000_000

const longLength = ({ length }: string): number => (length > shortNameLengthMax ? length : 0)

export class GroupMap<V> extends SizedMap<string, V> {
  private readonly limit: Parameters<typeof limitReached>
  private longNamesLength = 0

  constructor(
    valueBytes: (value: V) => number,
    ...limit: [items: string, limit: number, name: string]
  ) {
    super(valueBytes)
    this.limit = limit
  }

  /** Returns the rejection for a new name that would exceed a limit, or undefined. */
  checkCapacity(name: string): Rejection | undefined {
    if (this.has(name)) return undefined
    const [items, sizeMax] = this.limit
    if (this.size >= sizeMax) return limitReached(...this.limit)
    const length = this.longNamesLength + longLength(name)
    if (longLength(name) === 0 || length <= longGroupNamesLengthMax) return undefined
    const counted = `characters in long names of ${items}`
    return limitReached(counted, longGroupNamesLengthMax, 'longGroupNamesLengthMax', length - 1)
  }

  override set(name: string, value: V): this {
    if (!this.has(name)) this.longNamesLength += longLength(name)
    return super.set(name, value)
  }

  override delete(name: string): boolean {
    if (this.has(name)) this.longNamesLength -= longLength(name)
    return super.delete(name)
  }
}
