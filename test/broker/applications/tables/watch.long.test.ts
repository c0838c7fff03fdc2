// Watches under faults, checked against the fold of the writes.

import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { createInterface } from 'node:readline'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { Client, Table, TableState } from '../../../../client/index.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { metric } from '../../../support/metrics-page.ts'
import { testSeed } from '../../../support/seed.ts'
import { TcpProxy } from '../../../support/tcp-proxy.ts'
import { until } from '../../../support/until.ts'
import { compactAll, eagerCleaner, openClient, partitionOf, startWorld } from './watch-helpers.ts'

/** A key and its new value; undefined for a delete. */
type Write = readonly [key: string, value: string | undefined]

/** Each transaction writes its index to this key, so a state of a watch shows which one it claims to follow. */
const indexKey = 'a/'

/** Writes random transactions, and remembers them. */
class Writer {
  readonly history: (readonly Write[])[] = []
  private readonly random = new FuzzRandom(testSeed)
  private readonly client: Client
  private readonly keyCount: number

  constructor(client: Client, keyCount: number) {
    this.client = client
    this.keyCount = keyCount
  }

  async write(transactions: number, writesMax = 6): Promise<void> {
    const { client, history, random } = this
    const table = client.table('t')
    for (let i = 0; i < transactions; i++) {
      const writes = new Map<string, string | undefined>([[indexKey, `${history.length}`]])
      for (let left = writesMax - random.below(6); left > 0; left--) {
        const key = `${random.pick(['a', 'a', 'b'])}/${random.below(this.keyCount)}`
        writes.set(key, random.oneIn(4) ? undefined : `${history.length}`)
      }
      history.push([...writes])
      await client.transaction(tx => {
        for (const [key, value] of writes)
          if (value === undefined) tx.delete(table, key)
          else tx.put(table, key, value)
      })
    }
  }
}

/** Follows a watch, and compares each state with the fold of the history up to that state's transaction. */
class Checker {
  snapshots = 0
  private index = -1
  private failure: Error | undefined
  private readonly fold = new Map<string, string>()
  private readonly foldOfChanges = new Map<string, string>()
  private readonly writer: Writer
  private readonly prefix: string

  constructor(table: Table, prefix: string, writer: Writer) {
    this.writer = writer
    this.prefix = prefix
    const follow = async (): Promise<void> => {
      for await (const state of table.watch({ prefix })) this.check(state)
    }
    follow().catch((error: Error) => {
      this.failure = error
    })
  }

  async caughtUp(): Promise<void> {
    await until(() => this.failure !== undefined || this.index === this.writer.history.length - 1)
    if (this.failure !== undefined) throw this.failure
  }

  private check({ rows, changes, isSnapshot }: TableState<string>): void {
    const index = Number(rows.get(indexKey)?.value)
    expect(index).toBeGreaterThanOrEqual(this.index)
    const writes = this.writer.history.slice(this.index + 1, index + 1).flat()
    const expected = writes.filter(
      write => write[0].startsWith(this.prefix) && apply(this.fold, write),
    )
    this.index = index
    const actual = changes.map(({ key, value }): Write => [key, value]).filter(isModeled)
    if (isSnapshot) this.snapshots++
    else expect(actual).toEqual(expected)
    expect(actual.every(write => apply(this.foldOfChanges, write))).toBe(true)
    const seen = [...rows].map(([key, { value }]): Write => [key, value]).filter(isModeled)
    const folds = [this.fold, this.foldOfChanges]
    expect(folds.map(fold => fold.size)).toEqual([seen.length, seen.length])
    const wrong = seen.filter(
      ([key, value], i) =>
        folds.some(fold => fold.get(key) !== value) || key <= (seen[i - 1]?.[0] ?? ''),
    )
    expect(wrong).toEqual([])
  }
}

/** {@link compactAll} writes this key. */
const isModeled = ([key]: Write): boolean => key !== '~'

/** @returns false for the delete of an absent key */
function apply(fold: Map<string, string>, [key, value]: Write): boolean {
  return value === undefined ? fold.delete(key) : fold.set(key, value).has(key)
}

describe('a watch', () => {
  it('yields only real states, in order, under writes, compaction and cut connections', async () => {
    const world = await startWorld(eagerCleaner)
    const writer = new Writer(world.client, 4000)
    // Several pages.
    await writer.write(5, 990)
    const random = new FuzzRandom(testSeed + 1)
    const cutter = await TcpProxy.startCutting(
      world.broker.port,
      () => 300 + random.below(random.pick([5000, 300_000])),
    )
    const outage = await TcpProxy.start(cutter.port)
    onTestFinished(async () => void (await Promise.all([outage.close(), cutter.close()])))
    const checkers = await Promise.all(
      ['', 'a/', 'a/'].map(async prefix => {
        const client = await openClient(outage.url, { retryBackoffMs: 1, retryBackoffMaxMs: 20 })
        return new Checker(client.table('t'), prefix, writer)
      }),
    )
    const rounds = 3
    for (let round = 0; round < rounds; round++) {
      // Compaction also races with the watchers that have just reconnected.
      await Promise.all([writer.write(60), compactAll(world)])
      for (const checker of checkers) await checker.caughtUp()
      outage.cut()
      await writer.write(5)
      await compactAll(world)
      outage.restore()
    }
    await writer.write(60)
    for (const checker of checkers) {
      await checker.caughtUp()
      expect(checker.snapshots).toBeGreaterThan(rounds)
    }
    expect(cutter.cuts).toBeGreaterThan(0)
  })

  it('needs no new snapshot across a log switch and a failover to another node', async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll()
    const urlOf = (node: 'n1' | 'n2' | 'n3'): string => nodes.running.get(node)?.url as string
    const client = await openClient(urlOf('n3'))
    // The feature level is finalized shortly after the start.
    await expect.poll(() => client.admin().createTable('t'), { timeout: 50_000 }).toBeDefined()
    const writer = new Writer(client, 50)
    await writer.write(1)
    const watching = await openClient(urlOf('n1'))
    const checker = new Checker(watching.table('t'), 'a/', writer)
    await checker.caughtUp()
    await Promise.all([writer.write(50), client.admin().sealLog()])
    await Promise.all([writer.write(100), nodes.stop('n1')])
    await writer.write(20)
    await checker.caughtUp()
    expect(checker.snapshots).toBe(1)
  })

  it('as an event stream that is not read buffers little, and later delivers every change', async () => {
    const world = await startWorld({ slowConsumerMs: 600_000 })
    const url = `http://127.0.0.1:${world.broker.port}/tables/t/rows`
    const request = get(url, { headers: { accept: 'text/event-stream' } })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    onTestFinished(() => void response.destroy())
    await until(() => String(response.read()).includes('"reset"'))
    // 30 MB, far more than the sockets buffer.
    const revisions = Array.from({ length: 150 }, (_, i) => i)
    for (const _ of revisions) await world.table.put('k', 'x'.repeat(200_000))
    const bufferedBytes = await metric(world.broker, 'logloom_held_bytes{kind="output"}')
    expect(bufferedBytes).toBeGreaterThan(0)
    expect(bufferedBytes).toBeLessThan(1 << 20)
    const received: number[] = []
    for await (const line of createInterface(response)) {
      for (const [, revision] of line.matchAll(/"revision":(\d+)/g)) received.push(Number(revision))
      if (received.at(-1) === revisions.at(-1)) break
    }
    expect(received).toEqual(revisions)
  })

  it('of a quiet prefix learns of progress, and so resumes although its snapshot was compacted', async () => {
    const world = await startWorld(eagerCleaner)
    const raw = await RawClient.connect(world.broker.url)
    onTestFinished(() => raw.close())
    const request = { table: 't', prefix: 'quiet/', credit: 1 << 20 }
    await raw.call('watch', request)
    await raw.untilPushed(pushes => pushes.length === 1)
    for (let i = 0; i < 20; i++) await world.table.put('busy', `${i}`)
    await compactAll(world)
    const isAtEnd = (position: unknown): boolean =>
      String(position).endsWith(`-${partitionOf(world).next}`)
    const pushes = await raw.untilPushed(all => isAtEnd(all.at(-1)?.['position']))
    expect(pushes.flatMap(push => push['changes'])).toEqual([])
    const resume = async (after: unknown): Promise<unknown> => {
      const { sub } = await raw.call('watch', { ...request, after })
      return until(() => raw.pushes.find(push => push['sub'] === sub))
    }
    expect(await resume(pushes.at(-1)?.['position'])).not.toHaveProperty('reset')
    expect(await resume(pushes[0]?.['position'])).toHaveProperty('reset', true)
  })
})
