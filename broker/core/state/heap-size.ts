// Estimates of the heap that the state takes. Each registry keeps a running sum, so the total costs nothing to read,
// and does not depend on garbage or on requests in flight. Apply never reads the sums, so releases may differ in them.
//
// The weights are for V8 on 64 bits, and include what the services keep for an item. heap-estimate.long.test.ts
// compares them with measurements.

/** The bytes of one item, besides its strings. */
export const heapWeights = {
  topic: 700,
  partition: 400,
  group: 2100,
  /** The map of a group's offsets in one topic. */
  groupTopic: 300,
  offset: 130,
  member: 3000,
  /** A topic name in a member's subscription, which is indexed. */
  subscription: 300,
  claim: 330,
  queue: 900,
  queuePartition: 500,
  unfinishedRecord: 200,
  producer: 500,
  transaction: 700,
  transactionPartition: 300,
  lease: 600,
  mapEntry: 60,
} as const

/** The parts of the state, in the words of messages and metrics. */
export const heapParts = [
  'topics',
  'groups',
  'members',
  'queues',
  'deliveries',
  'producers',
  'transactions',
  'security',
  'leases',
] as const
export type HeapPart = (typeof heapParts)[number]

/** What a command would add to the heap. */
export interface HeapGrowth {
  readonly part: HeapPart
  readonly bytes: number
  /** False if an existing application needs this to continue or restart, such as another member of its group. */
  readonly isNew: boolean
  /** The part of `bytes` that concurrent commands with the same key add only once. */
  readonly shared?: { readonly key: string; readonly bytes: number }
}

/** An item that changes in place. `heapBytes` is what its registry has counted for it. */
export interface Weighed {
  heapBytes?: number
}

/** Records the item's size. @returns the change */
export function reweigh(item: Weighed, bytes: number): number {
  const change = bytes - (item.heapBytes ?? 0)
  item.heapBytes = bytes
  return change
}

/** The size of plain data: strings, bytes, arrays and objects without cycles. Numbers are counted with their owner. */
export function sizeOf(value: unknown): number {
  if (typeof value === 'string') return stringBytes(value)
  if (typeof value !== 'object' || value === null) return 0
  if (value instanceof Uint8Array) return 200 + value.length
  let bytes = 40
  for (const item of Array.isArray(value) ? value : Object.values(value)) bytes += 8 + sizeOf(item)
  return bytes
}

/** The size of settings, whose keys are chosen by clients too. */
export function configBytes(config: Readonly<Record<string, string>>): number {
  return sizeOf(config) + sizeOf(Object.keys(config))
}

function stringBytes(text: string): number {
  if (text === '') return 0
  return 24 + (/[\u0100-\uffff]/.test(text) ? 2 : 1) * text.length
}

/** A map that sums the size of its entries. The size of a value must not change while it is in the map. */
export class SizedMap<K, V> extends Map<K, V> {
  heapBytes = 0
  private readonly valueBytes: (value: V) => number

  constructor(valueBytes: (value: V) => number = sizeOf) {
    super()
    this.valueBytes = valueBytes
  }

  override set(key: K, value: V): this {
    this.heapBytes += this.entryBytes(key, value) - this.entryBytes(key, this.get(key))
    return super.set(key, value)
  }

  override delete(key: K): boolean {
    this.heapBytes -= this.entryBytes(key, this.get(key))
    return super.delete(key)
  }

  override clear(): void {
    this.heapBytes = 0
    super.clear()
  }

  private entryBytes(key: K, value: V | undefined): number {
    return value === undefined ? 0 : heapWeights.mapEntry + sizeOf(key) + this.valueBytes(value)
  }
}
