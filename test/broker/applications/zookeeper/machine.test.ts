// The replicated state: it does not depend on its caches, survives lost positions, and is copied consistently.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { leaseState } from '../../../../broker/applications/leases/state/lease-machine.ts'
import { openAcl } from '../../../../broker/applications/zookeeper/state/acl.ts'
import { childrenPrefix } from '../../../../broker/applications/zookeeper/state/keys.ts'
import {
  type ZooKeeperCommand,
  type ZooKeeperMachine,
  zookeeperState,
} from '../../../../broker/applications/zookeeper/state/machine.ts'
import {
  encodeNode,
  isLarge,
  newNode,
  sizeOf,
} from '../../../../broker/applications/zookeeper/state/node.ts'
import type { NodeRow } from '../../../../broker/applications/zookeeper/state/snapshot.ts'
import { latin1Bytes, latin1Of } from '../../../../broker/core/batches/latin1.ts'
import { type ApplicationSnapshot, commandOf } from '../../../../broker/core/state/application.ts'
import { applyFlagLevels } from '../../../../broker/core/state/apply-flags.ts'
import type { Decision } from '../../../../broker/core/state/commands.ts'
import { requestFrame } from '../../../support/broker/applications/zookeeper/client.ts'
import {
  createModes,
  op,
  type Request,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { TableWorld } from '../tables/table-world.ts'

class World {
  readonly state = new TableWorld([leaseState, zookeeperState], applyFlagLevels.reportsLosses)

  get zk(): ZooKeeperMachine {
    return this.state.machine.applications.machineOf(zookeeperState)
  }

  run(command: ZooKeeperCommand): Decision {
    return this.state.run(commandOf(zookeeperState, command))
  }

  attach(session: number): void {
    const isNew = this.zk.sessions.get(session) === undefined
    this.run({ type: 'zkAttach', session, isNew, passwordHash: 'hash', timeoutMs: 2000 })
  }

  write(
    session: number,
    requests: readonly Request[],
    epoch = this.zk.sessions.get(session)?.epoch,
  ): void {
    const frames = requests.map(request => requestFrame(request).subarray(4))
    this.run({
      type: 'zkWrite',
      time: 1,
      bytesMax: 1 << 30,
      writes: [[session, epoch ?? 0, [], frames]],
    })
  }

  paths(): readonly string[] {
    return [...this.zk.nodes.keys('n')].map(key => key.replace('\0', '/'))
  }
}

const path = fc
  .array(fc.constantFrom('a', 'b'), { minLength: 1, maxLength: 3 })
  .map(names => `/${names.join('/')}`)
const data = fc.constantFrom(null, '', 'x', 'large'.repeat(100))
const change = fc.oneof(
  fc.tuple(path, data, fc.nat(3)).map(([at, value, mode]) => op.create(at, value, { mode })),
  path.map((at): Request => op.createContainer(at)),
  path.map(at => op.delete(at)),
  fc.tuple(path, data).map(([at, value]) => op.setData(at, value)),
)
const request = fc.oneof(
  { weight: 12, arbitrary: change },
  { weight: 4, arbitrary: fc.array(change, { maxLength: 4 }).map(all => op.multi(...all)) },
  { weight: 1, arbitrary: fc.constant(op.closeSession()) },
)
const step = fc.record({
  session: fc.integer({ min: 1, max: 2 }),
  requests: fc.array(request),
  sweeps: fc.boolean(),
})

it('has the same hash with and without restarts and evictions, and totals that match its rows', async () => {
  const property = fc.property(fc.array(step, { minLength: 5 }), async steps => {
    const [running, restarted, evicting] = [new World(), new World(), new World()]
    // It holds two or three nodes.
    evicting.state.caches.resize(1500)
    for (const { session, requests, sweeps } of steps) {
      for (const world of [running, restarted, evicting]) {
        world.attach(session)
        world.write(session, requests)
        if (sweeps) world.run({ type: 'zkSweep' })
      }
      await restarted.state.restart()
    }
    expect(restarted.state.machine.digest()).toBe(running.state.machine.digest())
    expect(evicting.state.machine.digest()).toBe(running.state.machine.digest())
    const { nodes, sessions } = running.zk
    const all = running.paths().map(each => [each, nodes.load(each)] as const)
    for (const [each, node] of all) {
      expect(nodes.get(each)).toEqual(node)
      expect(nodes.children(each, 1 << 20)).toEqual([...nodes.keys(childrenPrefix(each))])
      expect(nodes.children(each, 1 << 20)).toHaveLength(node?.numChildren as number)
      if (isLarge(node)) expect(nodes.largeData(each)).toHaveLength(500)
      if (node?.owner !== 0) expect(sessions.get(node?.owner as number)).toBeDefined()
    }
    expect(nodes.totals).toEqual({
      nodes: all.length,
      bytes: all.reduce((sum, [each, node]) => sum + sizeOf(each, node), 0),
      ephemerals: nodes.ephemeralCount(1) + nodes.ephemeralCount(2),
    })
    expect([...nodes.keys('d')]).toHaveLength(all.filter(([, node]) => isLarge(node)).length)
    expect([...nodes.keys('e')]).toHaveLength(nodes.totals.ephemerals)
  })
  await fc.assert(property, { numRuns: 25 })
})

it('stores an open ACL with duplicate entries alike, whether or not the node was cached', async () => {
  const [running, restarted] = [new World(), new World()]
  const empty = new World()
  empty.attach(1)
  for (const world of [running, restarted]) {
    world.attach(1)
    world.write(1, [op.create('/a')])
    world.write(1, [op.setAcl('/a', [...openAcl, ...openAcl])])
    if (world === restarted) await world.state.restart()
    world.write(1, [op.setData('/a', 'x'), op.create('/a/b')])
    world.write(1, [op.delete('/a/b'), op.delete('/a')])
  }
  expect(restarted.state.machine.digest()).toBe(running.state.machine.digest())
  expect(running.zk.nodes.totals).toEqual(empty.zk.nodes.totals)
})

it("ignores the writes of a session's previous connection", () => {
  const world = new World()
  world.attach(1)
  const { epoch } = world.zk.sessions.get(1) ?? {}
  world.attach(1)
  world.write(1, [op.create('/late'), op.closeSession()], epoch)
  world.write(1, [op.create('/current')])
  expect(world.zk.nodes.children('/', 100)).toEqual(['current', 'zookeeper'])
})

it('ends all sessions and skips zxids when log positions are lost', () => {
  const world = new World()
  world.attach(1)
  world.write(1, [op.create('/kept'), op.create('/lock', '', { mode: createModes.ephemeral })])
  const { machine } = world.state
  machine.lose(machine.applied, machine.applied + 10)
  expect(world.zk.nodes.children('/', 100)).toEqual(['kept', 'zookeeper'])
  expect([world.zk.sessionCount, machine.applications.machineOf(leaseState).size]).toEqual([0, 0])
  expect(world.zk.zxid).toBeGreaterThan(2 ** 32)
})

it('copies the tree as it was when the snapshot began, whatever is written between its pages', async () => {
  const world = new World()
  world.attach(1)
  const names = Array.from({ length: 1600 }, (_, i) => `/n${String(i).padStart(4, '0')}`)
  world.write(
    1,
    names.map(name => op.create(name, name.endsWith('7') ? 'old'.repeat(100) : 'old')),
  )
  await world.state.persist()
  const open = (): ApplicationSnapshot => world.zk.snapshot() as ApplicationSnapshot
  const [still, moving] = [open(), open()]
  const expected = [...still.pages].flatMap(({ items }) => items as NodeRow[])
  const copied: NodeRow[] = []
  let round = 0
  for (const { items } of moving.pages) {
    copied.push(...(items as NodeRow[]))
    const changes = [
      op.delete,
      (name: string) => op.setData(name, 'new'),
      (name: string) => op.create(`${name}x`),
    ]
    world.write(
      1,
      names.map((name, i) => changes[(i + round) % 3]?.(name) as Request),
    )
    if (round++ === 1) await world.state.persist()
  }
  const text = (rows: NodeRow[]): string[] =>
    rows.map(row => row.map(field => field && latin1Of(field)).join())
  expect(expected).toHaveLength(1604)
  expect(text(copied)).toEqual(text(expected))
  for (const snapshot of [still, moving]) snapshot.close()
  expect(world.zk.nodes.onFlush.size).toBe(0)
})

const row = (at: string, fields: object = {}): NodeRow => [
  latin1Bytes(at),
  encodeNode({ ...newNode(1, 1, openAcl, null), ...fields }),
  null,
]

it.each<[string, NodeRow]>([
  ['has no parent', row('/a/b')],
  ['appears twice', row('/')],
  ['has an invalid path', row('/..')],
  ['has an invalid path', row(`/${'a'.repeat(2000)}`)],
  ['is malformed', row('/a', { owner: 1 })],
  ['is malformed', row('/a', { mzxid: 11 })],
  ['is malformed', row('/a', { acl: [] })],
  ['is malformed', [latin1Bytes('/a'), Uint8Array.of(1), null]],
])('rejects a restored node that %s, with its whole page', (problem, bad) => {
  const world = new World()
  world.run({ type: 'zkBeginRestore', restore: 'r', zxid: 10 })
  const page = { type: 'zkRestore', restore: 'r', index: 0, bytesMax: 1 << 20 } as const
  expect(world.run({ ...page, items: [row('/'), bad] })).toMatchObject({
    message: `node 1 of page 0 ${problem}`,
  })
  expect([world.paths(), world.zk.nodes.totals.nodes]).toEqual([[], 0])
  expect(world.run({ ...page, items: [row('/')] }).ok).toBe(true)
})
