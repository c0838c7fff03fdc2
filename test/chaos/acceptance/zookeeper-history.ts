// Random writes, versioned writes and synced reads on a few nodes, recorded for the Porcupine model of tables. Nodes
// are never deleted and values are unique, so a value identifies a version. As in table-history.ts, the clients move to
// a new group of nodes before a group becomes too expensive to check.

import type { Rng } from '../../simulation/world.ts'
import {
  op,
  type Request,
  type Stat,
} from '../../support/broker/applications/zookeeper/requests.ts'
import { type Call, groupKeys } from './porcupine.ts'
import type { Tally } from './table-workload.ts'
import { type FailoverSession, isLost } from './zookeeper-session.ts'

export const historyKinds = ['get', 'list', 'put', 'compare-and-set'] as const
const groupCallsMax = 300
const groupUnknownMax = 2

type Read = { readonly data: Buffer | null; readonly stat: Stat }

export class ZooKeeperHistory {
  readonly calls: Call[] = []
  private readonly tally: Tally
  private readonly rng: Rng
  /** What a client saw last of each node, which a versioned write expects. */
  private readonly seen = new Map<string, { readonly value: string; readonly version: number }>()
  private current = {
    group: -1,
    calls: groupCallsMax,
    unknown: 0,
    created: Promise.resolve<unknown>(0),
  }
  private time = 0

  constructor(tally: Tally, rng: Rng) {
    this.tally = tally
    this.rng = rng
  }

  /** Makes one random call. */
  async step(session: FailoverSession): Promise<void> {
    if (this.current.calls >= groupCallsMax || this.current.unknown >= groupUnknownMax) {
      const group = this.current.group + 1
      const created = session.call(op.multi(...pathsOf(group).map(path => op.create(path))))
      this.current = { group, calls: 0, unknown: 0, created }
    }
    const { current } = this
    current.calls++
    await current.created
    const { group } = current
    const key = this.rng.int(groupKeys)
    const kind = this.rng.pick(historyKinds)
    const paths = pathsOf(group)
    const path = paths[key] as string
    const client = await session.connection()
    const begin = this.time++
    const record = (call: Partial<Call>): void => {
      this.calls.push({ kind, group, key, outcome: 'ok', begin, end: this.time++, ...call })
      this.tally.count(call.outcome === undefined ? kind : `${call.outcome} writes`)
    }
    client.received.length = 0

    if (kind === 'get' || kind === 'list') {
      const read: Request =
        kind === 'get' ? op.getData(path) : op.multiRead(...paths.map(each => op.getData(each)))
      const [, { error, value } = { error: '' }] = await client.pipeline([op.sync(), read])
      if (isLost(error)) return this.tally.count('failed reads')
      if (error !== 'Ok') throw new Error(`a read of ${path} failed with ${error}`)
      if (kind === 'get') return record({ value: this.see(path, value as Read) })
      const results = value as readonly { readonly value: Read }[]
      return record({
        rows: results.map((result, i) => this.see(paths[i] as string, result.value)),
      })
    }
    const value = `v${begin}`
    const { value: expected, version } = this.seen.get(path) ?? { value: '', version: 0 }
    const response = await client.send(op.setData(path, value, kind === 'put' ? -1 : version))
    if (response.value !== undefined) {
      this.seen.set(path, { value, version: response.value.version })
      record({ value, expected })
    } else if (response.error === 'BadVersion') record({ value, expected, outcome: 'conflict' })
    else if (isLost(response.error)) {
      current.unknown++
      record({ value, expected, outcome: 'unknown' })
    } else throw new Error(`a write of ${path} failed with ${response.error}`)
  }

  private see(path: string, { data, stat }: Read): string {
    const value = String(data)
    this.seen.set(path, { value, version: stat.version })
    return value
  }
}

function pathsOf(group: number): string[] {
  return Array.from({ length: groupKeys }, (_, key) => `/register-${group}-${key}`)
}
