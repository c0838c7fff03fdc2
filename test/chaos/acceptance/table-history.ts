// Random gets, range reads, puts, deletes and compare-and-sets on a few keys, recorded as a history for Porcupine.
//
// The checker's time is exponential in the number of concurrent calls, and a write with an unknown outcome never ends.
// So the clients move to a new group of keys after a bounded number of calls or of unknown outcomes.

import type { Client } from '../../../client/index.ts'
import type { Rng } from '../../simulation/world.ts'
import { type Call, groupKeys } from './porcupine.ts'
import { outcomeOf, type Tally } from './table-workload.ts'

export const historyTable = 'registers'
export const callKinds = ['get', 'list', 'put', 'delete', 'compare-and-set'] as const
const groupCallsMax = 300
const groupUnknownMax = 2

type Request = Omit<Call, 'outcome' | 'begin' | 'end'>
type Version = { readonly value: string; readonly revision: number }

export class TableHistory {
  readonly calls: Call[] = []
  private readonly tally: Tally
  private readonly rng: Rng
  private readonly revisions = new Map<string, number>()
  /** The version of each key that a client saw last, which a compare-and-set expects. */
  private readonly seen = new Map<string, Version | undefined>()
  private current = { group: 0, calls: 0, unknown: 0 }
  private lastWrittenGroup = 0
  private time = 0

  constructor(tally: Tally, rng: Rng) {
    this.tally = tally
    this.rng = rng
  }

  /** Makes one random call. */
  step(client: Client): Promise<void> {
    if (this.current.calls >= groupCallsMax || this.current.unknown >= groupUnknownMax)
      this.current = { group: this.current.group + 1, calls: 0, unknown: 0 }
    this.current.calls++
    const { group } = this.current
    const key = this.rng.int(groupKeys)
    const kind = this.rng.pick(callKinds)
    if (kind === 'list') return this.list(client, group)
    const table = client.table(historyTable)
    const name = keyName(group, key)
    if (kind === 'get')
      return this.record({ kind, group, key }, async () => ({
        value: this.see(name, await table.get(name)),
      }))
    const old = this.seen.get(name)
    const isDelete = kind === 'delete' || (kind !== 'put' && old && this.rng.chance(0.2))
    const value = isDelete ? '' : `v${this.time++}`
    const options = kind === 'compare-and-set' ? { ifRevision: old?.revision ?? null } : {}
    return this.record({ kind, group, key, value, expected: old?.value ?? '' }, async () => {
      if (isDelete) await table.delete(name, options)
      this.see(name, isDelete ? undefined : { value, ...(await table.put(name, value, options)) })
      this.lastWrittenGroup = group
      this.tally.count('writes')
      return {}
    })
  }

  /** Reads a group of keys; by default, the one with the latest acknowledged write. */
  list(client: Client, group = this.lastWrittenGroup): Promise<void> {
    return this.record({ kind: 'list', group, key: 0 }, async () => {
      const found = new Map<string, Version>()
      for await (const row of client.table(historyTable).list({ prefix: `${group}/` }))
        found.set(row.key, row)
      const names = Array.from({ length: groupKeys }, (_, key) => keyName(group, key))
      return { rows: names.map(name => this.see(name, found.get(name))) }
    })
  }

  /** Checks that a value has one revision, since the history identifies revisions by value. */
  private see(name: string, row: Version | undefined): string {
    this.seen.set(name, row)
    if (row === undefined) return ''
    const revision = this.revisions.get(row.value) ?? row.revision
    this.tally.check(revision === row.revision, 'changed revision', { ...row, before: revision })
    this.revisions.set(row.value, revision)
    return row.value
  }

  /** Failed reads and refused writes are left out, so the checker rejects a refused write that took effect. */
  private async record(request: Request, call: () => Promise<Partial<Call>>): Promise<void> {
    const begin = this.time++
    try {
      const result = await call()
      this.calls.push({ ...request, ...result, outcome: 'ok', begin, end: this.time++ })
      this.tally.count(request.kind)
    } catch (error) {
      const outcome = outcomeOf(error)
      const isRead = request.value === undefined
      this.tally.count(isRead ? 'failed reads' : `${outcome} writes`)
      if (isRead || outcome === 'refused') return
      if (outcome === 'unknown' && request.group === this.current.group) this.current.unknown++
      this.calls.push({ ...request, outcome, begin, end: this.time++ })
    }
  }
}

function keyName(group: number, key: number): string {
  return `${group}/${key}`
}
