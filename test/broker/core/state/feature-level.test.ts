// Brokers of different versions on one log: nothing is written that one of them cannot read.

import { afterEach, expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/core/state/feature-level.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { metaKey } from '../../../../broker/core/state/store/keys.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { Lsn } from '../../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../../loglets/file/file-provider.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { type Frame, packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { encodeBatch, readBatchHeader } from '../../../../wire/index.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'
import { ports } from '../../../support/loglets/fixture.ts'

let log: VirtualLog
let broker: Broker | undefined

afterEach(() => broker?.close())

/** Starts a broker `new` on a log where a peer of another version has session 0, and has appended `says`. */
async function startWithPeer(peer: { node?: string; level?: number; says?: readonly Command[] }) {
  log = await VirtualLog.open({
    ...ports,
    metaStore: new MemoryMetaStore(),
    registry: new LogletRegistry([
      new MemoryLogletProvider(),
      new FileLogletProvider({ ...ports, disk: new SimDisk(), root: 'loglets' }),
    ]),
    initialSpec: 'memory',
  })
  const { node = 'old', level, says = [] } = peer
  await put(-1, 0, {
    type: 'open',
    node,
    incarnation: 'i',
    ...(level === undefined ? {} : { level }),
  })
  for (const [sequence, command] of says.entries()) await put(0, sequence, command)
  broker = await Broker.open({
    ...ports,
    defer: setImmediate,
    disk: new SimDisk(),
    log,
    store: new MemoryStore(),
    checkpointsDir: 'checkpoints',
    nodeId: 'new',
    onFatal: error => {
      throw error
    },
  })
  return broker
}

async function put(session: number, sequence: number, command: Command): Promise<void> {
  const stamp = Date.now()
  await log.append(encodeEntry({ session, sequence, stamp }, [command]).buffers)
}

async function keyedProduce(to: Broker): Promise<Decision> {
  const create = { topic: 't', partitions: 3, config: {}, ifNotExists: true } as const
  const made = await to.propose({ type: 'createTopic', ...create })
  const topicId = made.ok ? (made.result?.topicId as number) : -1
  const batch = encodeBatch([{ key: 'k', value: 'v' }], { now: 1 })
  const header = readBatchHeader(batch)
  return to.propose({ type: 'produce', topicId, partition: 1, partitions: 3, batch, header })
}

/** The type code of the last entry's first command, as stored in the log. */
const lastCode = (): Promise<number> => lastByte(32)
/** The version of the last entry. */
const lastVersion = (): Promise<number> => lastByte(1)

async function lastByte(at: number): Promise<number> {
  const tail = await log.checkTail()
  const [item] = await log.readNext((tail - 1) as Lsn, tail, 1 << 20)
  return item?.kind === 'entry' ? (item.bytes[at] as number) : -1
}

const addPartitions = { type: 'addPartitions', topicId: 1, partitions: 6, config: {} } as const

it('rejects a command that an older broker cannot read, and names that broker', async () => {
  const young = await startWithPeer({})
  await keyedProduce(young)
  await expect(young.propose(addPartitions)).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    retriable: false,
    message: 'addPartitions needs brokers at feature level 3: old cannot read it',
    details: { limit: 1, actual: 3, nodes: ['old'] },
  })
  await expect(young.propose({ type: 'relocate', moves: [] })).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
  })
})

it('gives a producer no owner while an older broker would ignore it', async () => {
  const command = { type: 'initProducer', owner: 'User:alice' } as const
  const young = await startWithPeer({})
  expect(await young.propose(command)).toMatchObject({ ok: true })
  expect(young.producer(1)).toMatchObject({ id: 1 })
  expect(young.producer(1)?.owner).toBeUndefined()
})

it('batches rebalances once all brokers support it, and only in entries that need one', async () => {
  const join = {
    type: 'joinGroup',
    group: 'g',
    topics: ['t'],
    assignor: 'sticky',
    sessionTimeoutMs: 1000,
    rebalanceTimeoutMs: 1000,
  } as const
  const young = await startWithPeer({ level: 8 })
  await young.propose({ ...join, memberId: 'a' })
  expect(await lastVersion()).toBe(1)
  await young.propose({ type: 'expire', session: 0, next: 0 })
  await young.propose({ ...join, memberId: 'b' })
  expect(await lastVersion()).toBe(2)
  await keyedProduce(young)
  expect(await lastVersion()).toBe(1)
})

it('writes a keyed produce in the format of an older broker', async () => {
  expect(await keyedProduce(await startWithPeer({}))).toMatchObject({ ok: true })
  expect(await lastCode()).toBe(1)
})

it.each([
  ['its session says so', { level: featureLevel }],
  ['a stamp of it says so', { says: [{ type: 'stamp', level: featureLevel }] as const }],
  ['its session has ended', { says: [{ type: 'expire', session: 0, next: 0 }] as const }],
  ['the session is one that this node left behind', { node: 'new' }],
])('writes all commands once the other broker supports them: %s', async (_, peer) => {
  const young = await startWithPeer(peer)
  expect(await keyedProduce(young)).toMatchObject({ ok: true })
  expect(await lastCode()).toBe(40)
  expect(await young.propose(addPartitions)).toMatchObject({ ok: true })
})

it("remembers the other brokers' levels after a restart", async () => {
  const store = new MemoryStore()
  const young = await startWithPeer({ level: 2 })
  const machine = new StateMachine(store)
  for (const item of await log.readNext(0 as Lsn, young.tail as Lsn, 1 << 20))
    if (item.kind === 'entry') machine.apply(item.lsn, parseEntry(item.bytes))
  const changes = machine.takeChanges()
  await store.commit(changes.ops)
  const again = new StateMachine(store)
  expect([...again.sessions.live.values()].map(({ node, level }) => [node, level])).toEqual([
    ['old', 2],
    ['new', featureLevel],
  ])
})

it('names the nodes that hold the feature level back', async () => {
  const { problems } = (await startWithPeer({ level: featureLevel - 1 })).health()
  expect(problems).toContain(`upgrade old to enable feature level ${featureLevel}`)
})

it('rejects a state with a higher feature level', async () => {
  const store = new MemoryStore()
  await store.commit(new StateMachine(store).takeChanges().ops)
  const stored = unpackFrame(store.get(metaKey) as Uint8Array)
  const write = (more: Frame): Promise<void> =>
    store.commit([{ type: 'put', key: metaKey, value: packFrame({ ...stored, ...more }) }])
  await write({ version: featureLevel })
  expect(new StateMachine(store).level).toBe(featureLevel)
  await write({ version: featureLevel + 1 })
  expect(() => new StateMachine(store)).toThrow(expect.objectContaining({ code: 'DATA_DIR_NEWER' }))
})

it.each([
  ['counts delayed records toward the lock limit while an older broker does', 7, 46],
  ['excludes delayed records from the lock limit once all brokers do', featureLevel, 67],
])('%s', async (_, level, code) => {
  const young = await startWithPeer({ level })
  await keyedProduce(young)
  const group = 'jobs'
  const rules = { reset: 'earliest', deliveryCountLimit: 5, keepsDead: false } as const
  await young.propose({ type: 'openShareGroup', group, topics: [1], ...rules })
  const { unfinishedMax } = young
  expect(unfinishedMax === undefined).toBe(level === 7)
  const lease = { memberId: 'm', maxRecords: 1, maxBytes: 1, lockMs: 1000 }
  const partitions = [[1, 1]] as const
  const asked = { type: 'acquireRecords', group, partitions, ...lease } as const
  expect(await young.propose({ ...asked, unfinishedMax: 5000 })).toMatchObject({
    ok: true,
    result: { taken: [[1, 1, 0, 1, 1]] },
  })
  expect(await lastCode()).toBe(code)
})

it('rejects a loglet that an older broker could not open, and changes nothing', async () => {
  const old = await startWithPeer({ level: 9 })
  await expect(old.switchLog('memory,sync=1000ms')).rejects.toMatchObject({ code: 'INVALID_SPEC' })
  await expect(old.switchLog('striped:2:file,sync=1000ms')).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    details: { limit: 9, actual: 10, nodes: ['old'] },
  })
  expect(old.describeLog().segments).toHaveLength(1)
})
