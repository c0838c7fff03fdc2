// What the clients of all sites have seen, and what a promotion may therefore lose.

import type { Broker } from '../../../broker/broker.ts'
import { decodeBatchSync } from '../../../wire/index.ts'
import { check } from '../service/checks.ts'
import type { Site } from './site.ts'

/** A record that was acknowledged or read. */
export interface Seen {
  readonly partition: number
  readonly offset: number
  readonly lsn: number
  readonly value: string
}

export const topicName = 'records'
export const partitions = 2

export class History {
  /** The records below these offsets may have been deleted. */
  readonly deletedBelow = Array.from({ length: partitions }, () => 0)
  /** Whether the operator was told that the mirror is synchronous, and has not ended that. */
  private isSynchronous = false
  /** A promotion must keep the log below this position. */
  private safeBelow = 0
  private readonly positions = new Map<Site, number>()
  private readonly records = new Map<string, Seen & { isLost: boolean }>()
  /** Where each replaced site's log was cut, and whether it had to be complete. */
  private readonly cuts = new Map<Site, { position: number; wasSynchronous: boolean }>()

  /** Invariant 2 across sites: an offset has one value. */
  see(site: Site, seen: Seen): void {
    const { partition, offset, lsn, value } = seen
    const key = `${partition}/${offset}`
    const known = this.records.get(key)
    check(
      known === undefined || (known.value === value && known.lsn === lsn),
      `offset ${key} was reused: it holds ${known?.value} and ${value}`,
    )
    const cut = this.cuts.get(site)
    const isLost = cut !== undefined && lsn >= cut.position
    check(!(isLost && cut.wasSynchronous), `${value} was acknowledged or read after the promotion`)
    check(isLost || known?.isLost !== true, `${value} was lost, but is read again`)
    this.records.set(key, { ...seen, isLost })
    if (this.isSynchronous && cut === undefined) this.promise(lsn + 1)
  }

  /** A broker has reported that a promotion would keep the log below this position. */
  promise(position: number): void {
    this.safeBelow = Math.max(this.safeBelow, position)
  }

  setSynchronous(isSynchronous: boolean): void {
    if (isSynchronous && !this.isSynchronous)
      for (const { lsn, isLost } of this.records.values()) if (!isLost) this.promise(lsn + 1)
    this.isSynchronous = isSynchronous
  }

  /** The mirror was destroyed, or is another one. */
  forgetMirror(): void {
    this.isSynchronous = false
    this.safeBelow = 0
  }

  /** A client was given this position, as by `snapshot`. */
  seePosition(site: Site, position: number): void {
    this.positions.set(site, Math.max(position, this.positions.get(site) ?? 0))
  }

  /** @returns how many records are lost */
  promote(site: Site, position: number, hasGap: boolean, mayHaveGap: boolean): number {
    check(
      !(hasGap && this.isSynchronous) || mayHaveGap,
      'a synchronous mirror was promoted with a gap',
    )
    const seen = this.positions.get(site) ?? 0
    check(
      hasGap || seen <= position,
      `a client saw position ${seen}, but the log continues at ${position}`,
    )
    check(
      position >= this.safeBelow,
      `the promotion at ${position} loses what was safe below ${this.safeBelow}`,
    )
    this.cuts.set(site, { position, wasSynchronous: this.isSynchronous || !hasGap })
    const lost = [...this.records.values()].filter(({ lsn, isLost }) => !isLost && lsn >= position)
    check(hasGap || lost.length === 0, `${lost[0]?.value} is lost without a gap`)
    for (const record of lost) record.isLost = true
    this.forgetMirror()
    return lost.length
  }

  /** Reads a partition from `from` to its end. @returns the offsets of the records */
  async read(
    site: Site,
    broker: Broker,
    partition: number,
    from: number,
  ): Promise<ReadonlySet<number>> {
    const topic = broker.topicByName(topicName)
    const offsets = new Set<number>()
    if (topic === undefined) return offsets
    for (let at = from; ; ) {
      at = Math.max(at, topic.partitions[partition]?.start ?? 0)
      const { items, next, end } = await broker.read(topic.id, partition, at, 10_000)
      for (const item of items) {
        if (item.kind === 'gap') {
          const isExpected = item.gap === 'trimmed' || item.cause === 'power-cut'
          check(isExpected, `${partition}/${item.offset} is in a ${item.gap} gap`)
          continue
        }
        const value = new TextDecoder().decode(decodeBatchSync(item.batch)[0]?.value ?? undefined)
        this.see(site, { partition, offset: item.offset, lsn: item.lsn, value })
        offsets.add(item.offset)
      }
      at = next
      if (at >= end) return offsets
    }
  }

  /** The broker has each record that is neither lost nor deleted, and a gap for a client that was ahead. */
  async readBack(site: Site, broker: Broker): Promise<void> {
    const expected = [...this.records.values()]
    await broker.sync()
    for (let partition = 0; partition < partitions; partition++) {
      const offsets = await this.read(site, broker, partition, 0)
      const own = expected.filter(
        each => each.partition === partition && each.offset >= (this.deletedBelow[partition] ?? 0),
      )
      for (const { offset, value, isLost } of own)
        check(
          offsets.has(offset) !== isLost,
          `${value} at ${partition}/${offset} ${isLost ? 'was lost, but is there' : 'is missing'}`,
        )
      const ahead = own.findLast(({ isLost }) => isLost)
      const topic = broker.topicByName(topicName)
      // A trim deletes an offset jump that no record precedes. The reader then gets OFFSET_TRIMMED.
      if (ahead === undefined || ahead.offset < (topic?.partitions[partition]?.start ?? 0)) continue
      const { items } = await broker.read(topic?.id ?? -1, partition, ahead.offset, 1)
      check(items[0]?.kind === 'gap', `a reader at ${partition}/${ahead.offset} gets no gap`)
    }
  }
}
