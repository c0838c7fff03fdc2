// Per-group configs (Kafka's config resource GROUP), in memory, with a row each in the state store. As in Kafka, they
// are independent of the group: they can be set before it exists, and remain after it is deleted.

import { packFrame } from '../../../../wire/frames/frame.ts'
import { done, type Outcome } from '../decisions.ts'
import { configBytes } from '../heap-size.ts'
import type { ShareRegistry } from '../share/share-registry.ts'
import type { StateHash } from '../state-hash.ts'
import { groupConfigKey, prefixRange } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackRow } from '../trusted-frame.ts'
import type { AlterGroupConfig } from './commands.ts'
import { GroupMap } from './group-map.ts'

/** Groups with configs of their own. */
export const groupConfigsMax = 10_000

export type GroupConfig = Readonly<Record<string, string>>

const limitKey = 'share.delivery.count.limit'
export const deliveryCountLimitDefault = 5

export class GroupConfigs {
  readonly byName = new GroupMap<GroupConfig>(
    configBytes,
    'groups with configs',
    groupConfigsMax,
    'groupConfigsMax',
  )
  private readonly store: StateStore
  private readonly shares: ShareRegistry
  private readonly hash: StateHash
  private readonly dirty = new Set<string>()

  constructor(store: StateStore, shares: ShareRegistry, hash: StateHash) {
    this.store = store
    this.shares = shares
    this.hash = hash
  }

  load(): void {
    for (const [, value] of this.store.range(prefixRange(31))) {
      const row = unpackRow<{ g: string; c: GroupConfig }>(value)
      this.byName.set(row.g, row.c)
    }
  }

  alter({ group, config, remove }: Omit<AlterGroupConfig, 'type'>): Outcome {
    const before = this.byName.get(group)
    const kept = Object.entries(before ?? {}).filter(([key]) => !remove.includes(key))
    const after: GroupConfig = { ...Object.fromEntries(kept), ...config }
    const isEmpty = Object.keys(after).length === 0
    const rejection = isEmpty ? undefined : this.byName.checkCapacity(group)
    if (rejection !== undefined) return rejection
    if (isEmpty) this.byName.delete(group)
    else this.byName.set(group, after)
    this.dirty.add(group)
    this.hash.string(group)
    this.hash.fields(after)
    if (before?.[limitKey] !== after[limitKey])
      this.setDeliveryCountLimit(group, Number(after[limitKey] ?? deliveryCountLimitDefault))
    return done
  }

  /** Must be called after a share group is opened: a configured delivery count limit overrides its members' option. */
  shareGroupOpened(group: string): void {
    const limit = this.byName.get(group)?.[limitKey]
    if (limit !== undefined) this.setDeliveryCountLimit(group, Number(limit))
  }

  takeChanges(ops: StoreOp[]): void {
    for (const group of this.dirty) {
      const key = groupConfigKey(group)
      const config = this.byName.get(group)
      if (config === undefined) ops.push({ type: 'delete', key })
      else ops.push({ type: 'put', key, value: packFrame({ g: group, c: config }) })
    }
    this.dirty.clear()
  }

  private setDeliveryCountLimit(name: string, limit: number): void {
    const group = this.shares.byName.get(name)
    // Workers that write dead letters recognize a dead record by their own limit, which the count must be able to pass.
    if (group === undefined || group.keepsDead) return
    group.deliveryCountLimit = limit
    this.shares.changed(group)
  }
}
