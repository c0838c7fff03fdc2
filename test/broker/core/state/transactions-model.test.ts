// Transactions against a model. Several producers write to the same partitions and commit, abort, are fenced or time
// out, while the state is stored and reloaded. Readers see committed records in order, now and as of each earlier
// position.

import {
  type Arbitrary,
  array,
  assert,
  constantFrom,
  integer,
  oneof,
  property,
  record,
} from 'fast-check'
import { describe, expect, it } from 'vitest'
import { walkStored } from '../../../../broker/core/batches/stored-batch.ts'
import { pastResult } from '../../../../broker/core/engine/read/past-read.ts'
import type { ReadResult } from '../../../../broker/core/engine/read/read-result.ts'
import { Reader } from '../../../../broker/core/engine/read/reader.ts'
import { TailCache } from '../../../../broker/core/engine/read/tail-cache.ts'
import { heapUsageOf } from '../../../../broker/core/engine/space/heap-usage.ts'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { transactionalBatch } from '../engine/kafka-batches.ts'

const timeoutMs = 1000

interface Written {
  readonly value: string
  /** Its transaction, if any. */
  readonly of: Written[] | undefined
}

/** A producer's client-side state. */
class Client {
  id = -1
  epoch = -1
  open: Written[] | undefined
  begunAt = 0
  readonly sequences = new Map<number, number>()
}

class World {
  readonly fed = new ManualMachine()
  readonly topics = [this.fed.createTopic(), this.fed.createTopic()]
  readonly clients = new Map(['a', 'b', 'c'].map(name => [name, new Client()]))
  /** The records written to each topic, in order. */
  readonly written = new Map<number, Written[]>(this.topics.map(id => [id, []]))
  readonly over = new Map<Written[], boolean>()
  /** The expected reads as of earlier positions. */
  readonly past: { position: number; topicId: number; values: string[]; end: number }[] = []
  private count = 0

  /** The values that readers should see in a topic now, and the end offset. */
  expected(topicId: number): { readonly values: string[]; readonly end: number } {
    const all = this.written.get(topicId) ?? []
    const isOpen = ({ of }: Written): boolean => of !== undefined && !this.over.has(of)
    const end = all.findIndex(isOpen)
    const stable = end < 0 ? all : all.slice(0, end)
    const isSeen = ({ of }: Written): boolean => of === undefined || this.over.get(of) === true
    return { values: stable.filter(isSeen).map(({ value }) => value), end: stable.length }
  }

  /** What a read as of the current position shows, now and later. */
  expectedAsOf(topicId: number): { readonly values: string[]; readonly end: number } {
    if (this.fed.machine.level < applyFlagLevels.recordsTransactionEnds)
      return this.expected(topicId)
    const all = this.written.get(topicId) ?? []
    const committed = all.filter(({ of }) => of === undefined || this.over.get(of) === true)
    return { values: committed.map(({ value }) => value), end: all.length }
  }

  init(name: string): void {
    const client = this.clientOf(name)
    const decision = this.fed.propose({
      type: 'initTransactions',
      transactionalId: name,
      timeoutMs,
    })
    if (!decision.ok) throw new Error(decision.message)
    if (client.open !== undefined) this.over.set(client.open, false)
    client.open = undefined
    client.sequences.clear()
    client.id = Number(decision.result?.['producerId'])
    client.epoch = Number(decision.result?.['producerEpoch'])
  }

  send(name: string, topicId: number, records: number, joins: boolean): void {
    const client = this.clientOf(name)
    if (client.id < 0) this.init(name)
    const { epoch: producerEpoch, id: producerId } = client
    if (!joins) {
      const producer = { transactionalId: name, producerId, producerEpoch }
      const partitions = [[topicId, 0]] as const
      this.fed.propose({ type: 'addToTransaction', ...producer, partitions, groups: [] })
    }
    const values = Array.from({ length: records }, () => `${name}${this.count++}`)
    const baseSequence = client.sequences.get(topicId) ?? 0
    const made = transactionalBatch(values, { producerId, producerEpoch, baseSequence })
    const place = { topicId, partition: 0, ...(joins ? { joins } : {}) }
    expect(this.fed.propose({ type: 'produce', ...place, ...made })).toMatchObject({ ok: true })
    client.sequences.set(topicId, baseSequence + records)
    client.begunAt = client.open === undefined ? this.fed.stamp : client.begunAt
    client.open ??= []
    for (const value of values) this.written.get(topicId)?.push({ value, of: client.open })
  }

  end(name: string, commits: boolean, bumps: boolean): void {
    const client = this.clientOf(name)
    const { epoch: producerEpoch, id: producerId, open } = client
    if (open === undefined) return
    const decision = this.fed.propose({
      type: 'endTransaction',
      transactionalId: name,
      producerId,
      producerEpoch,
      commits,
      transaction: this.fed.machine.transactions.registry.get(producerId)?.number ?? 0,
      bumps,
    })
    expect(decision).toMatchObject({ ok: true })
    this.over.set(open, commits)
    client.open = undefined
    if (!bumps || !decision.ok) return
    client.epoch = Number(decision.result?.['producerEpoch'])
    client.sequences.clear()
  }

  /** Advances the time, and aborts the transactions that have timed out. */
  wait(ms: number): void {
    this.fed.stamp += ms
    this.fed.propose({ type: 'stamp' })
    for (const { number, transactionalId } of this.fed.machine.transactions.registry.open()) {
      const client = this.clientOf(transactionalId)
      const isOverdue = this.fed.stamp - client.begunAt >= timeoutMs
      const decision = this.fed.propose({
        type: 'abortTransaction',
        transactionalId,
        transaction: number,
        isOverdue: true,
      })
      expect(decision.ok).toBe(isOverdue)
      if (!isOverdue || client.open === undefined) continue
      this.over.set(client.open, false)
      client.open = undefined
      // The client must request a new epoch.
      client.id = -1
    }
  }

  plain(topicId: number): void {
    const value = `plain${this.count++}`
    this.fed.produce(topicId, [{ value }])
    this.written.get(topicId)?.push({ value, of: undefined })
  }

  remember(): void {
    const position = this.fed.machine.applied
    for (const topicId of this.topics)
      this.past.push({ position, topicId, ...this.expectedAsOf(topicId) })
  }

  async check(machine: StateMachine): Promise<void> {
    const state = { topics: machine.topics, history: machine.transactions.history }
    const reader = new Reader({
      ...state,
      log: this.fed.log,
      cache: new TailCache(0),
      onCorruption: (lsn, detail) => {
        throw new Error(`corruption at ${lsn}: ${detail}`)
      },
      sync: async () => {},
    })
    for (const topicId of this.topics) {
      const { end, values } = this.expected(topicId)
      expect(await read(reader, topicId)).toEqual({ values, end })
      const all = (this.written.get(topicId) ?? []).map(({ value }) => value)
      expect((await read(reader, topicId, undefined, true)).values).toEqual(all)
    }
    for (const { end, position, topicId, values } of this.past) {
      const past = reader.past(topicId, 0, position)
      expect(past.end).toBe(end)
      const seen = (found: ReadResult) =>
        pastResult(state, reader.partition(topicId, 0), position, found)
      expect((await read(reader, topicId, { seen, end })).values).toEqual(values)
    }
  }

  private clientOf(name: string): Client {
    return this.clients.get(name) as Client
  }
}

/** Reads the whole topic in small reads. */
async function read(
  reader: Reader,
  topicId: number,
  past?: { seen: (found: ReadResult) => ReadResult; end: number },
  uncommitted = false,
) {
  const values: string[] = []
  let next = 0
  for (;;) {
    const found = await reader.read(topicId, 0, next, 150, past?.end, { uncommitted })
    const result = past?.seen(found) ?? found
    for (const item of result.items) {
      if (item.kind === 'gap') expect(item.gap).toBe('aborted')
      else
        await walkStored(item.batch, {
          from: 0,
          recordBytesMax: 1 << 20,
          visit: ({ value }) => values.push(Buffer.from(value ?? []).toString()) > 0,
        })
    }
    if (result.next === next) return { values, end: next }
    next = result.next
  }
}

const name = constantFrom('a', 'b', 'c')
const topic = constantFrom(0, 1)
const flag = constantFrom(true, false)
interface Step {
  readonly do: string
  readonly name?: string
  readonly topic?: number
  readonly flag?: boolean
  readonly n?: number
}

const step: Arbitrary<Step> = oneof(
  {
    weight: 6,
    arbitrary: record({
      do: constantFrom('send'),
      name,
      topic,
      flag,
      n: integer({ min: 1, max: 3 }),
    }),
  },
  { weight: 4, arbitrary: record({ do: constantFrom('commit', 'abort'), name, flag }) },
  { weight: 2, arbitrary: record({ do: constantFrom('plain'), topic }) },
  { weight: 1, arbitrary: record({ do: constantFrom('init'), name }) },
  {
    weight: 1,
    arbitrary: record({ do: constantFrom('wait'), n: integer({ min: 100, max: 900 }) }),
  },
  {
    weight: 2,
    arbitrary: record({ do: constantFrom('begin commit', 'finish commit') }),
  },
)

const steps = array(step, { minLength: 1, maxLength: 60, size: 'max' })

describe('transactions', () => {
  it('are visible once committed, in order, now and as of any position, on every broker', async () => {
    await assert(
      property(steps, integer({ min: -30, max: 60 }), async (steps, finalizedAt) => {
        const world = new World()
        for (const [i, each] of steps.entries()) {
          if (i === Math.max(0, finalizedAt))
            world.fed.propose({
              type: 'finalizeLevel',
              level: applyFlagLevels.recordsTransactionEnds,
            })
          await runStep(world, each)
          world.remember()
        }
        await world.check(world.fed.machine)
        await world.fed.finishCommit()
        const rebuilt = await world.fed.rebuilt()
        expect(rebuilt.digest()).toBe(world.fed.machine.digest())
        expect(heapUsageOf(rebuilt)).toEqual(heapUsageOf(world.fed.machine))
        await world.check(rebuilt)
      }),
      { numRuns: 100 },
    )
  }, 60_000)
})

async function runStep(world: World, each: Step): Promise<void> {
  const topicId = world.topics[each.topic ?? 0] as number
  const who = each.name ?? 'a'
  const isOn = each.flag === true
  if (each.do === 'send') world.send(who, topicId, each.n ?? 1, isOn)
  else if (each.do === 'commit' || each.do === 'abort') world.end(who, each.do === 'commit', isOn)
  else if (each.do === 'plain') world.plain(topicId)
  else if (each.do === 'init') world.init(who)
  else if (each.do === 'wait') world.wait(each.n ?? 0)
  else if (each.do === 'begin commit') world.fed.beginCommit()
  else await world.fed.finishCommit()
}
