// Brokers of different versions on one log: nothing is written that one of them cannot read.

import { afterEach, expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../../../broker/core/state/entry/entry.ts'
import { featureLevel, minimumLevel } from '../../../../broker/core/state/feature-level.ts'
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

/** It has a field of the newest level. */
const retain = { type: 'retain', partitions: [[1, 0, 0]], ms: -1, bytes: -1 } as const

it('rejects a command that the previous release cannot read, and names its broker', async () => {
  const young = await startWithPeer({ level: minimumLevel })
  await expect(young.propose(retain)).rejects.toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    retriable: false,
    message: 'retain needs feature level 35, but the cluster is at level 34: start or upgrade old',
    details: { limit: 34, actual: 35, nodes: ['old'] },
  })
})

it.each([undefined, 11, 31])(
  'finalizes the minimum level although a session has level %s',
  async level => {
    const young = await startWithPeer(level === undefined ? {} : { level })
    expect(young.levels.finalized).toBe(minimumLevel)
    expect(young.history.hasBegun).toBe(true)
  },
)

it.each([
  ['its session says so', { level: featureLevel }],
  ['a stamp of it says so', { says: [{ type: 'stamp', level: featureLevel }] as const }],
  ['its session has ended', { says: [{ type: 'expire', session: 0, next: 0 }] as const }],
  ['the session is one that this node left behind', { node: 'new' }],
])('writes all commands once the other broker supports them: %s', async (_, peer) => {
  const young = await startWithPeer(peer)
  expect(await young.propose(retain)).toMatchObject({ ok: true })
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
