// How the state machine and the engine run an application that owns topics: what reaches it, when, and in which
// entries.

import { describe, expect, it, onTestFinished } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { entryRowsMax } from '../../../../broker/core/engine/proposer.ts'
import {
  commandOf,
  conditionsOf,
  type StateApplication,
  type TopicHooks,
} from '../../../../broker/core/state/application.ts'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { Command, Decision, ParsedEntry } from '../../../../broker/core/state/commands.ts'
import { rejected } from '../../../../broker/core/state/decisions.ts'
import {
  conditionalPublishCode,
  EntryFormatError,
} from '../../../../broker/core/state/entry/command-format.ts'
import {
  encodeEntry,
  encodeEntryWithHead,
  entryHeaderBytes,
  parseEntry,
} from '../../../../broker/core/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { allKeys, metaKey } from '../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { headOf } from '../../../../loglets/entry-head.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { unpackFrame } from '../../../../wire/frames/frame.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { counterState } from '../../../support/broker/applications/counter.ts'
import { ports } from '../../../support/loglets/fixture.ts'

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

/** Keeps a row for each batch of the topics named `owned…`, with the letter that its first value repeats. */
const mirror: StateApplication<{ topics: TopicHooks<string>; list(): string[] }> = {
  name: 'mirror',
  prefix: 126,
  commands: {},
  open: ({ rows }) => ({
    list: () =>
      rows
        .range({ from: new Uint8Array(), limit: 100 })
        .map(([key, value]) => `${key.join('@')}=${textOf(value)}`),
    topics: {
      owns: ({ name }) => name.startsWith('owned'),
      checkChange: ({ type }) =>
        type === 'addPartitions' ? rejected('INVALID_REQUEST', '', {}) : undefined,
      checkConditions: conditions =>
        (conditions as { holds: boolean }).holds ? undefined : rejected('CONFLICT', '', {}),
      open: (_, batch) =>
        /([a-z])\1{99}/.exec(textOf(batch))?.[1] ?? rejected('INVALID_RECORD', '', {}),
      appended: ({ id }, offset, letter) =>
        rows.put(Uint8Array.of(id, offset), Buffer.from(letter)),
      deleted: ({ id }) => rows.deleteRange(rangeOfPrefix(Uint8Array.of(id))),
    },
  }),
}
const registered = [mirror, counterState]
const owned = 1
const plain = 2

/** Large enough to be detached. */
function batchOf(topicId: number, letter: string, count = 1) {
  const records = Array.from({ length: count }, (_, i) => ({
    value: letter.repeat(i === 0 ? 1000 : 1),
  }))
  const batch = encodeBatch(records, { now: 1 })
  return { topicId, partition: 0, batch, header: readBatchHeader(batch) }
}

const create = (topic: string): Command => ({
  type: 'createTopic',
  topic,
  partitions: 1,
  config: {},
  ifNotExists: false,
})
const produce = (topicId: number, letter: string, count = 1): Command => ({
  type: 'produce',
  ...batchOf(topicId, letter, count),
})
const publish = (batches: ReturnType<typeof batchOf>[], holds?: boolean, rows = 0): Command => ({
  type: 'publish',
  batches,
  expect: [],
  ...(holds === undefined ? {} : { conditions: conditionsOf(mirror, { holds }, rows) }),
})
const add = (rows = 1): Command =>
  commandOf(counterState, { type: 'add', name: 'a', by: 1 }, { rows })

/** Two brokers: the proposer applies its entries from memory, and the follower only their heads. */
class Pair {
  readonly store = new MemoryStore()
  readonly proposer = new StateMachine(new MemoryStore(), registered)
  follower = new StateMachine(this.store, registered)
  sequence = 0

  constructor(level = applyFlagLevels.runsTopicHooks) {
    this.append(-1, 0, [
      { type: 'open', node: 'n', incarnation: 'i' },
      { type: 'finalizeLevel', level },
    ])
    this.propose(create('owned'), create('plain'))
  }

  get rows(): string[] {
    return this.follower.applications.machineOf(mirror).list()
  }

  /** @returns `ok` or the error code of each command */
  propose(...commands: Command[]): string[] {
    const marked = commands.map(command => this.proposer.applications.markInline(command))
    return this.append(0, this.sequence++, marked)
  }

  append(session: number, sequence: number, commands: readonly Command[]): string[] {
    const { buffers, parsed } = encodeEntryWithHead({ session, sequence, stamp: 0 }, commands)
    const bytes = Buffer.concat(buffers)
    const decisions = decide(this.proposer, parsed)
    expect(decide(this.follower, parseEntry(headOf(bytes) ?? bytes))).toEqual(decisions)
    expect(this.follower.digest()).toBe(this.proposer.digest())
    return decisions.map(decision => (decision.ok ? 'ok' : decision.code))
  }

  async restartFollower(): Promise<void> {
    await this.store.commit(this.follower.takeChanges().ops)
    this.follower = new StateMachine(this.store, registered)
  }
}

function decide(machine: StateMachine, entry: ParsedEntry): Decision[] {
  return machine.apply(machine.applied, entry).applied.flatMap(({ decisions }) => decisions)
}

describe('batches of an owned topic', () => {
  it('reach a broker that reads only heads, while other batches stay in the body', () => {
    const pair = new Pair()
    const commands = [produce(plain, 'p'), produce(owned, 'a'), publish([batchOf(owned, 'b')])]
    expect(pair.propose(...commands)).toEqual(['ok', 'ok', 'ok'])
    expect(pair.rows).toEqual(['1@0=a', '1@1=b'])
    const marked = commands.map(command => pair.proposer.applications.markInline(command))
    const { parsed } = encodeEntryWithHead({ session: 0, sequence: 0, stamp: 0 }, marked)
    expect(Buffer.concat(parsed.head).includes('pppp')).toBe(false)
  })

  it('are rejected on all brokers if they are not inline', () => {
    const pair = new Pair()
    expect(pair.append(0, pair.sequence, [produce(owned, 'a')])).toEqual(['INVALID_RECORD'])
    expect(pair.rows).toEqual([])
  })

  it('are all opened, and the conditions tested, before anything changes', () => {
    const pair = new Pair()
    const good = [batchOf(plain, 'p'), batchOf(owned, 'a')]
    const decisions = pair.propose(publish([...good, batchOf(owned, '!')]), publish(good, false))
    expect([decisions, pair.rows]).toEqual([['INVALID_RECORD', 'CONFLICT'], []])
    expect(pair.follower.topics.partition(plain, 0)?.next).toBe(0)
    expect([pair.propose(publish(good, true)), pair.rows]).toEqual([['ok'], ['1@0=a']])
  })

  it('survive a restart while their entry is held back', async () => {
    const pair = new Pair()
    const early = [
      produce(plain, 'p'),
      pair.proposer.applications.markInline(produce(owned, 'b')),
      add(),
    ]
    expect(pair.append(0, pair.sequence + 1, early)).toEqual([])
    await pair.restartFollower()
    pair.propose(produce(owned, 'a'))
    expect(pair.rows).toEqual(['1@0=a', '1@1=b'])
  })

  it('are not applied again when they are relocated', () => {
    const pair = new Pair()
    pair.propose(produce(owned, 'a'))
    const { topics, applications } = pair.proposer
    const [entry] = topics.entriesFrom(topics.partition(owned, 0) as never, 0)
    const { writtenBytes } = applications
    const move = {
      ...batchOf(owned, 'a'),
      base: 0,
      lsn: entry?.lsn as number,
      start: entry?.start as number,
    }
    pair.propose({ type: 'relocate', moves: [move] })
    expect([...topics.entriesFrom(topics.partition(owned, 0) as never, 0)][0]?.lsn).toBe(3)
    expect(applications.writtenBytes).toBe(writtenBytes)
  })

  it('are applied once by a restore, and dropped with it', () => {
    const pair = new Pair()
    const ranges = new Uint8Array(16)
    ranges[15] = 9
    const topic = { restore: 'r', index: 0, topic: 'owned2', config: {}, createdAt: 0, ranges }
    pair.propose({ type: 'restoreTopic', ...topic, epochs: [[1, []]] })
    const item = (offset: number, letter: string) => ({
      ...batchOf(3, letter),
      offset,
      next: offset + 1,
      timestamp: 0,
    })
    const removed = {
      offset: 1,
      next: 5,
      timestamp: 0,
      batch: new Uint8Array(),
      removed: true,
    } as const
    const restore = (...items: (ReturnType<typeof item> | typeof removed)[]): string[] =>
      pair.propose({ type: 'restoreBatches', topicId: 3, partition: 0, after: 0, items })
    expect([restore(item(0, 'a'), item(1, '!')), pair.rows]).toEqual([['INVALID_RECORD'], []])
    restore(item(0, 'a'))
    restore(item(0, 'x'), removed, item(5, 'b'))
    expect(pair.rows).toEqual(['3@0=a', '3@5=b'])
    pair.propose({ type: 'dropRestore', restore: 'r' })
    expect(pair.rows).toEqual([])
  })
})

describe('the state machine', () => {
  it('lets an application reject a change of a topic, and reports its deletion', async () => {
    const pair = new Pair()
    pair.propose(produce(owned, 'a'))
    await pair.restartFollower()
    const grow = { type: 'addPartitions', topicId: owned, partitions: 2, config: {} } as const
    expect([pair.propose(grow), pair.rows]).toEqual([['INVALID_REQUEST'], ['1@0=a']])
    expect([pair.propose({ type: 'deleteTopic', topicId: owned }), pair.rows]).toEqual([['ok'], []])
  })

  it('calls no hook below the feature level, so that old entries replay unchanged', () => {
    const pair = new Pair(applyFlagLevels.runsTopicHooks - 1)
    const grow = { type: 'addPartitions', topicId: owned, partitions: 2, config: {} } as const
    expect([pair.propose(produce(owned, '!'), grow), pair.rows]).toEqual([['ok', 'ok'], []])
  })

  it('has the same hash and rows with and without applications that have no state', () => {
    const { parsed: opening } = encodeEntry({ session: -1, sequence: 0, stamp: 0 }, [
      { type: 'open', node: 'n', incarnation: 'i' },
      { type: 'finalizeLevel', level: applyFlagLevels.runsTopicHooks },
    ])
    const { parsed } = encodeEntry({ session: 0, sequence: 0, stamp: 0 }, [
      create('t'),
      produce(1, 'a'),
    ])
    const [without, withThem] = [[], registered].map(applications => {
      const machine = new StateMachine(new MemoryStore(), applications)
      decide(machine, opening)
      decide(machine, parsed)
      return machine.takeChanges().ops
    })
    expect(withThem).toEqual(without)
  })

  it('stores rows only in a state that earlier releases refuse to open', async () => {
    const pair = new Pair()
    pair.propose(add())
    await pair.restartFollower()
    expect(pair.store.range(allKeys).at(-1)?.[0][0]).toBe(counterState.prefix)
    expect(unpackFrame(pair.store.get(metaKey) as Uint8Array)['version']).toBe(
      applyFlagLevels.runsTopicHooks,
    )
  })

  it.each([
    ['command', add()],
    ['conditions', publish([], true)],
  ])('stops before an entry with the %s of an unknown application', (_, command) => {
    const machine = new StateMachine(new MemoryStore())
    decide(
      machine,
      encodeEntry({ session: -1, sequence: 0, stamp: 0 }, [
        { type: 'open', node: 'n', incarnation: 'i' },
      ]).parsed,
    )
    const { buffers } = encodeEntry({ session: 0, sequence: 0, stamp: 0 }, [create('t'), command])
    expect(() => decide(machine, parseEntry(Buffer.concat(buffers)))).toThrow(EntryFormatError)
    expect([machine.applied, machine.topics.byId.size]).toEqual([1, 0])
  })

  it('never stores an entry in which an application has thrown', () => {
    const { proposer, sequence } = new Pair()
    const broken = commandOf(counterState, { type: 'add', name: 'a'.repeat(2000), by: 1 })
    const { parsed } = encodeEntry({ session: 0, sequence, stamp: 0 }, [add(), broken, add()])
    expect(() => decide(proposer, parsed)).toThrow(RangeError)
    expect(() => proposer.takeChanges()).toThrow('partly applied')
  })

  it('gives conditions a command code that earlier releases stop at instead of ignoring them', () => {
    const { buffers } = encodeEntry({ session: 0, sequence: 0, stamp: 0 }, [publish([], true)])
    expect(Buffer.concat(buffers)[entryHeaderBytes]).toBe(conditionalPublishCode)
  })
})

describe('a broker', () => {
  async function open(peerLevel = featureLevel) {
    const log = await VirtualLog.open({
      ...ports,
      metaStore: new MemoryMetaStore(),
      registry: new LogletRegistry([new MemoryLogletProvider()]),
      initialSpec: 'memory',
    })
    const broker = await Broker.open({
      ...ports,
      defer: setImmediate,
      disk: new SimDisk(),
      log,
      store: new MemoryStore(),
      applications: registered,
      members: () => [{ node: 'peer', level: peerLevel }],
      checkpointsDir: 'checkpoints',
      nodeId: 'n',
      onFatal: error => {
        throw error
      },
    })
    onTestFinished(() => broker.close())
    await Promise.all([broker.propose(create('owned')), broker.propose(create('plain'))])
    return { broker, log }
  }

  it('does not write a command of an application while a member cannot read it', async () => {
    const { broker } = await open(featureLevel - 1)
    const { tail } = broker
    await expect(broker.propose(add())).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      details: { nodes: ['peer'] },
    })
    expect(broker.tail).toBe(tail)
  })

  const third = Math.ceil(entryRowsMax / 3)
  it.each([
    ['records of an owned topic', produce(owned, 'a', third), [2, 2, 1]],
    ['checked rows', publish([], true, third), [2, 2, 1]],
    ['the rows of commands', add(entryRowsMax + 1), [1, 1, 1, 1, 1]],
    ['nothing for other topics', produce(plain, 'a', third), [5]],
  ])('limits the work in an entry: it counts %s', async (_, command, commandsPerEntry) => {
    const { broker, log } = await open()
    const from = lsn(broker.tail)
    await Promise.all(Array.from({ length: 5 }, () => broker.propose(command)))
    const items = await log.readNext(from, lsn(broker.tail), 1 << 20)
    const counts = items.map(
      item => item.kind === 'entry' && parseEntry(item.bytes).commands.length,
    )
    expect(counts).toEqual(commandsPerEntry)
  })
})
