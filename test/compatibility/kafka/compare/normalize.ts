// Makes the responses of two brokers comparable: broker-chosen values become placeholders, and lists are sorted.

import { zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import { describeBatches } from '../../../support/kafka/batches.ts'

/** Human-readable messages and throttle times. */
const dropped: ReadonlySet<string> = new Set([
  'throttleTimeMs',
  'errorMessage',
  'acknowledgeErrorMessage',
  'message',
  'documentation',
  'finalizedFeaturesEpoch',
])

/** Id fields, by kind. An id gets the same placeholder throughout a case. */
const ids: Readonly<Record<string, string>> = {
  topicId: 'topic',
  producerId: 'producer',
  ongoingProducerId: 'producer',
  memberId: 'member',
  leader: 'member',
  nodeId: 'broker',
  leaderId: 'broker',
  controllerId: 'broker',
  replicaNodes: 'broker',
  isrNodes: 'broker',
  replicaId: 'broker',
  host: 'host',
  port: 'port',
  clusterId: 'cluster',
  path: 'folder',
}

/** Times, sizes and broker-specific counters: only their presence is compared. */
const measured: ReadonlySet<string> = new Set([
  'logAppendTimeMs',
  'startTimeMs',
  'lastTimestamp',
  'sizeBytes',
  'totalBytes',
  'usableBytes',
  'sessionId',
  'heartbeatIntervalMs',
  'memberEpoch',
  'groupEpoch',
  'assignmentEpoch',
])

const emptyIds: ReadonlySet<unknown> = new Set([null, '', -1, zeroUuid])

/** Fields that identify a list element. */
const keys = [
  'name',
  'groupId',
  'key',
  'resourceName',
  'transactionalId',
  'memberId',
  'topicId',
  'index',
  'apiKey',
  'nodeId',
  'path',
]

/** Additional fields that identify an ACL. */
const alsoKeys = ['patternType', 'operation']

/** Values by their path, as `topics[orders].partitions[0].errorCode`. */
export type Flat = Map<string, unknown>

export class Normalizer {
  private readonly known = new Map<string, string>()
  private readonly counts = new Map<string, number>()
  private readonly names: readonly (readonly [begin: string, instead: string])[]

  /** `names`: run-specific name prefixes and their replacements. */
  constructor(names: readonly (readonly [begin: string, instead: string])[]) {
    this.names = names
  }

  /** Maps an id to a name that both sides share. */
  call(kind: string, id: unknown, name: string): void {
    this.known.set(`${kind} ${String(id)}`, name)
  }

  flatten(value: unknown): Flat {
    const flat: Flat = new Map()
    this.add(flat, '', '', value)
    return flat
  }

  private add(flat: Flat, path: string, field: string, value: unknown): void {
    if (dropped.has(field)) return
    if (value instanceof Uint8Array) {
      if (field === 'records') this.add(flat, path, 'batches', describeBatches(value))
      else flat.set(path, Buffer.from(value).toString('hex'))
      return
    }
    if (Array.isArray(value)) {
      this.addList(flat, path, field, value)
      return
    }
    // Clients treat null and an empty list alike.
    if (field === 'abortedTransactions' && value === null) {
      flat.set(path, 'a list')
      return
    }
    if (typeof value === 'object' && value !== null) {
      for (const [name, each] of Object.entries(value))
        this.add(flat, path === '' ? name : `${path}.${name}`, name, each)
      return
    }
    flat.set(path, this.scalar(field, value))
  }

  private addList(flat: Flat, path: string, field: string, list: readonly unknown[]): void {
    flat.set(path, 'a list')
    const seen = new Map<string, number>()
    list.forEach((item, i) => {
      let key = field === 'batches' ? String(i) : this.keyOf(item, i, field)
      const times = (seen.get(key) ?? 0) + 1
      seen.set(key, times)
      if (times > 1) key += ` again ${times}`
      const elementPath = `${path}[${key}]`
      if (typeof item === 'object' && item !== null) flat.set(elementPath, 'an element')
      this.add(flat, elementPath, field, item)
    })
  }

  private keyOf(item: unknown, i: number, field: string): string {
    if (typeof item !== 'object' || item === null)
      return field in ids ? String(i) : String(this.scalar(field, item))
    const fields = item as Readonly<Record<string, unknown>>
    const key = keys.find(name => fields[name] !== undefined && !emptyIds.has(fields[name]))
    const rest = alsoKeys.flatMap(name => (fields[name] === undefined ? [] : [fields[name]]))
    const first =
      key === undefined ? (rest.length === 0 ? [i] : []) : [this.scalar(key, fields[key])]
    return [...first, ...rest].join(' ')
  }

  private scalar(field: string, value: unknown): unknown {
    if (typeof value === 'string')
      for (const [begin, instead] of this.names)
        if (value.startsWith(begin)) return instead + value.slice(begin.length)
    if (field === 'index') return this.known.get(`partition ${String(value)}`) ?? value
    if (measured.has(field)) return Number(value) > 0 ? 'some' : value
    const kind = ids[field]
    if (kind === undefined || emptyIds.has(value)) return value
    const id = `${kind} ${String(value)}`
    let name = this.known.get(id)
    if (name === undefined) {
      const count = (this.counts.get(kind) ?? 0) + 1
      this.counts.set(kind, count)
      name = `${kind} #${count}`
      this.known.set(id, name)
    }
    return name
  }
}
