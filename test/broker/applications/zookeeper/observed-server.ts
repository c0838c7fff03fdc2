// One side of the differential test: a few sessions on one server, and what they receive in each step.
//
// Values that differ between correct servers are normalized. A zxid becomes the number of the step that assigned it, a
// time becomes whether it falls within that step, and a session id becomes a serial number. Lists that ZooKeeper keeps
// in hash sets are sorted.

import {
  type Response,
  type WatchEvent,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'
import {
  type NamedRequest,
  named,
  toJson,
} from '../../../support/broker/applications/zookeeper/request-generator.ts'
import {
  type Acl,
  op,
  type Stat,
  type WatchLists,
} from '../../../support/broker/applications/zookeeper/requests.ts'

export type Step = { readonly session: number } & (
  | { readonly kind: 'connect' | 'disconnect' | 'close' | 'restart' }
  | { readonly kind: 'resume'; readonly watches: WatchLists; readonly withPersistent: boolean }
  | { readonly kind: 'send'; readonly requests: readonly NamedRequest[] }
)

export class ObservedServer {
  readonly #port: number
  readonly #restart: () => Promise<void>
  readonly #clients: ZooKeeperClient[] = []
  readonly #sessionIds: bigint[] = [0n]
  /** For each step, the highest zxid at its end, and its time range. */
  readonly #steps = [{ zxid: 0n, fromMs: 0, toMs: 0 }]

  /** Without `restart`, that step does nothing. */
  constructor(port: number, restart = (): Promise<void> => Promise.resolve()) {
    this.#restart = restart
    this.#port = port
  }

  /** @returns what each session received, one line per response or event */
  async run(step: Step): Promise<string[]> {
    const fromMs = Date.now()
    await this.#perform(step)
    // A read's response follows the events of all earlier changes.
    const open = this.#clients.filter(client => !client.isClosed)
    const barriers = await Promise.all(open.map(client => client.send(op.exists('/'))))
    const zxid = [
      ...this.#clients.map(client => client.lastZxid),
      this.#steps.at(-1)?.zxid ?? 0n,
    ].reduce((a, b) => (a > b ? a : b))
    this.#steps.push({ zxid, fromMs, toMs: Date.now() })
    return this.#clients.flatMap((client, session) => {
      const received = client.received.splice(0).filter(one => !barriers.includes(one as never))
      const isOwn = session === step.session
      const responses = received.filter(one => 'xid' in one).map(one => this.#describe(one))
      const events = received.filter(one => 'event' in one).map(one => this.#describe(one))
      let lines = received.map(one => this.#describe(one))
      // A session's nodes are deleted in no particular order, and it need not be told of that itself.
      if (step.kind === 'close') lines = isOwn ? responses : events.sort()
      // The event of a pipelined write may precede the responses to earlier ones.
      if (step.kind === 'send' && step.requests.length > 1) lines = [...events, ...responses]
      if (client.isClosed && open.includes(client)) lines.push('closed')
      return lines.map(line => `session ${session}: ${line}`)
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map(client => client.disconnect()))
  }

  async #perform(step: Step): Promise<void> {
    const port = this.#port
    const client = this.#clients[step.session] as ZooKeeperClient
    if (step.kind === 'send') {
      const [first] = await client.pipeline(step.requests)
      if (first?.error === 'AuthFailed') await client.closed
    } else if (step.kind === 'resume') {
      const { session, lastZxid } = client
      const resumed = await ZooKeeperClient.connect({ port, session, lastZxid })
      this.#clients[step.session] = resumed
      await resumed.send(
        named(step.withPersistent ? 'setWatches2' : 'setWatches', lastZxid, step.watches),
      )
    } else if (step.kind === 'connect') {
      const created = await ZooKeeperClient.connect({ port })
      this.#clients[step.session] = created
      this.#sessionIds.push(created.session.id)
    } else if (step.kind === 'restart') await this.#restart()
    else await client[step.kind]()
  }

  #describe(one: Response | WatchEvent): string {
    if ('event' in one)
      return `${one.event} ${toJson(one.path)} state ${one.state} zxid ${this.#stepOf(one.zxid)}`
    return one.value === undefined
      ? one.error
      : `${one.error} ${toJson(this.#normalize(one.value))}`
  }

  #normalize(value: unknown): unknown {
    if (value === null || typeof value !== 'object') return value
    if (Buffer.isBuffer(value)) return value.toString('latin1')
    if ('czxid' in value) return this.#normalizeStat(value as Stat)
    if (!Array.isArray(value))
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [key, this.#normalize(item)]),
      )
    const items = value.map(item => this.#normalize(item))
    // The `auth` scheme expands to the connection's identities, which are a set.
    const isSet =
      items.every(item => typeof item === 'string' || 'user' in (item as object)) ||
      items.filter(item => (item as Acl).scheme === 'digest').length > 1
    return isSet ? items.sort((a, b) => (toJson(a) < toJson(b) ? -1 : 1)) : items
  }

  #normalizeStat(stat: Stat): unknown {
    const timeOf = (ms: bigint, zxid: bigint): string => {
      const step = this.#steps[this.#stepOf(zxid)]
      return step !== undefined && ms >= step.fromMs && ms <= step.toMs ? 'in step' : 'not in step'
    }
    return {
      ...stat,
      czxid: this.#stepOf(stat.czxid),
      mzxid: this.#stepOf(stat.mzxid),
      pzxid: this.#stepOf(stat.pzxid),
      ctime: timeOf(stat.ctime, stat.czxid),
      mtime: timeOf(stat.mtime, stat.mzxid),
      ephemeralOwner: this.#sessionIds.indexOf(stat.ephemeralOwner),
    }
  }

  /** -1 stays. A zxid that is higher than that of all response headers becomes infinity. */
  #stepOf(zxid: bigint): number {
    if (zxid < 0n) return Number(zxid)
    const step = this.#steps.findLastIndex(earlier => earlier.zxid < zxid) + 1
    return step < this.#steps.length ? step : Number.POSITIVE_INFINITY
  }
}
