// The random choices that all scripts share. A script is a generator of one client's steps, which never ends.

import type { Api } from '../../../../../wire/kafka/codec/api.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import type { TopicPartition } from '../clients.ts'
import type { Step } from '../step.ts'

export type Script = Generator<Step, never>

/** Topics 0 and 1 have records, and groups 0 and 1 have members. */
export const topicCount = 3
/** These get arbitrary settings, which would make records expire and members time out. */
export const settingsTopic = 2
export const settingsGroup = 2

export class Choices extends FuzzRandom {
  /** From `first` to `last`, inclusive. */
  between(first: number, last: number): number {
    return first + this.below(last - first + 1)
  }

  /** Half of the time the newest version, since most clients use that. */
  version(
    { versions }: Pick<Api<never, never>, 'versions'>,
    last = versions[1],
    first = versions[0],
  ): number {
    return this.oneIn(2) ? last : this.between(first, last)
  }

  /** Up to `max` results of `choose`, at least one, without duplicates. */
  some<T>(max: number, choose: () => T): T[] {
    const chosen = Array.from({ length: this.between(1, max) }, choose)
    return [...new Map(chosen.map(each => [JSON.stringify(each), each])).values()]
  }

  /** Mostly one of a few, so that clients meet. It may not exist. */
  partition(): TopicPartition {
    if (this.oneIn(20)) return [this.below(2), this.between(1, 3)]
    return this.pick([
      [0, 0],
      [0, 0],
      [0, 0],
      [0, 1],
      [1, 0],
    ] as const)
  }

  partitions(max: number): TopicPartition[] {
    return this.some(max, () => this.partition())
  }

  /** `fields` in one of `n` cases, to be spread into a step. */
  rarely<const T extends object>(n: number, fields: T): T | undefined {
    return this.oneIn(n) ? fields : undefined
  }
}
