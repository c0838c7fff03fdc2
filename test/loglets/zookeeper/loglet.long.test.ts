// The loglet and the metastore on real ZooKeeper servers.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { BackendAddress } from '../../../loglets/backend-address.ts'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import {
  type Loglet,
  LogletRefusedError,
  LogletUnavailableError,
  position,
} from '../../../loglets/contract.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { openZooKeeper, type ZooKeeperSession } from '../../../loglets/zookeeper/session.ts'
import { ZooKeeperMetaStore } from '../../../loglets/zookeeper/zookeeper-metastore.ts'
import { ZooKeeperLogletProvider } from '../../../loglets/zookeeper/zookeeper-provider.ts'
import { backendProgram } from '../../harness/installed.ts'
import { startZooKeeper, type ZooKeeperServers } from '../../support/backends/zookeeper-server.ts'
import {
  entryOf,
  fixtureOf,
  id,
  nameOf,
  params,
} from '../../support/loglets/zookeeper/sim-loglets.ts'
import { until } from '../../support/until.ts'

const program = backendProgram('zookeeper')
const ports = { clock: nodeClock, random: nodeRandom }
const connect = ({ hosts }: BackendAddress): ZooKeeperSession => openZooKeeper({ hosts, ...ports })
const provider = (): ZooKeeperLogletProvider => new ZooKeeperLogletProvider({ connect, ...ports })

let servers: ZooKeeperServers
const useServers = (count: 1 | 3): void => {
  beforeAll(async () => {
    servers = await startZooKeeper({ servers: count, enforceQuota: true })
  })
  afterAll(() => servers.close())
}
/** An address that no other test uses. */
const uniqueParams = (path = `logs/${nodeRandom.hex(4)}`): typeof params => ({
  ...params,
  address: `${servers.hosts.join(',')}/${path}`,
})

describe.skipIf('skip' in program)('on one ZooKeeper server', () => {
  useServers(1)

  runLogletConformance('zookeeper', () => fixtureOf(provider, uniqueParams())(), { describe, it })

  it('removes a loglet with more entries than ZooKeeper can list', async () => {
    const path = `many/${nodeRandom.hex(4)}`
    const mine = provider()
    const loglet = await mine.create(id, uniqueParams(path))
    const count = 75_000
    for (let n = 0; n < count; n += 5000)
      await Promise.all(Array.from({ length: 5000 }, () => loglet.append(entryOf('a'))))
    await loglet.append(entryOf('large', 1 << 20))
    await loglet.close()
    const session = connect({ hosts: servers.hosts, path: '', options: {} })
    expect((await session.exists(`/${path}/${id}/e`))?.numChildren).toBe(count + 1)
    await mine.remove(id, uniqueParams(path))
    expect(await session.children(`/${path}`)).toEqual([])
    await Promise.all([session.close(), mine.close()])
  })

  it('refuses appends over the quota and leaves nothing of them behind', async () => {
    const path = `quota-${nodeRandom.hex(4)}`
    const session = connect({ hosts: servers.hosts, path: '', options: {} })
    const mine = provider()
    const loglet = await mine.create(id, uniqueParams(path))
    const text = (value: string): Uint8Array => new TextEncoder().encode(value)
    const quota = `/zookeeper/quota/${path}`
    const limits = text('count=-1,bytes=-1=;byteHardLimit=1000000')
    await session.multi([
      { type: 'create', path: quota, data: text('') },
      { type: 'create', path: `${quota}/zookeeper_limits`, data: limits },
      { type: 'create', path: `${quota}/zookeeper_stats`, data: text('count=0,bytes=0') },
    ])
    // ZooKeeper counts only stored data, so some in-flight entries exceed the limit.
    let error: unknown
    let count = 0
    for (; error === undefined; count++)
      error = await loglet.append(entryOf('a', 300_000)).then(
        () => undefined,
        (reason: unknown) => reason,
      )
    expect(error).toBeInstanceOf(LogletRefusedError)
    expect(error).toMatchObject({ reason: 'no-space', outcome: 'refused' })
    const partsEach = 3
    const parts = `/${path}/${id}/p`
    await until(async () => (await session.exists(parts))?.numChildren === (count - 1) * partsEach)
    // Reading the tail, sealing and trimming still work.
    expect(await loglet.checkTail()).toEqual({ tail: count - 1, sealed: false })
    await loglet.prefixTrim(position(count - 1))
    await until(async () => (await session.exists(parts))?.numChildren === 0)
    expect(await loglet.append(entryOf('b', 300_000))).toBe(count - 1)
    await loglet.close()
    await Promise.all([session.close(), mine.close()])
  })

  it('reports rejected credentials and their source', async () => {
    const owner = new ZooKeeperLogletProvider({
      connect: ({ hosts }) => openZooKeeper({ hosts, ...ports, auth: () => 'owner:secret' }),
      ...ports,
    })
    const theirs = uniqueParams()
    await owner.prove(theirs)
    const anonymous = new ZooKeeperLogletProvider({
      connect,
      ...ports,
      credentialsSource: 'theSetting',
    })
    await expect(anonymous.prove(theirs)).rejects.toThrow(/rejected this broker.*\(theSetting\)/)
    await expect(anonymous.create(id, theirs)).rejects.toThrow(/\(theSetting\)/)
    const loglet = await owner.create(id, theirs)
    expect(await loglet.append(entryOf('a'))).toBe(0)
    await expect(anonymous.open(id, theirs)).rejects.toThrow(/\(theSetting\)/)
    await loglet.close()
    await Promise.all([owner.close(), anonymous.close()])
  })

  it('as a metastore has one winner per version', async () => {
    const path = `/registers/${nodeRandom.hex(4)}/register`
    const sessions = Array.from({ length: 4 }, () =>
      connect({ hosts: servers.hosts, path: '', options: {} }),
    )
    const stores = sessions.map(zookeeper => new ZooKeeperMetaStore({ zookeeper, path }))
    const [reader] = stores as [ZooKeeperMetaStore]
    expect(await reader.read()).toEqual({ value: undefined, version: 0 })
    for (let version = 0; version < 10; version++) {
      const results = await Promise.all(
        stores.map((store, i) => store.write(Uint8Array.of(version, i), version)),
      )
      const winner = results.findIndex(({ ok }) => ok)
      expect(results.filter(({ ok }) => ok)).toHaveLength(1)
      const { value, version: now } = await reader.read()
      expect([...(value ?? []), now]).toEqual([version, winner, version + 1])
    }
    await Promise.all(sessions.map(session => session.close()))
  })
})

describe.skipIf('skip' in program)('on three ZooKeeper servers', () => {
  useServers(3)

  runLogletConformance('zookeeper', () => fixtureOf(provider, uniqueParams())(), { describe, it })

  it('loses, duplicates and reorders nothing when the leader is killed', async () => {
    const path = uniqueParams()
    const providers = [provider(), provider(), provider()]
    const loglets: Loglet[] = [await (providers[0] as ZooKeeperLogletProvider).create(id, path)]
    for (const other of providers.slice(1)) loglets.push(await other.open(id, path))
    const over = { value: false }
    const writer = async (loglet: Loglet, name: string): Promise<readonly [string, number][]> => {
      const acked: [string, number][] = []
      for (let n = 0; !over.value; n++) {
        const length = n % 10 === 0 ? 300_000 : 100
        const names = [0, 1, 2, 3].map(i => `${name}.${n}.${i}`)
        const positions = await Promise.all(names.map(each => loglet.append(entryOf(each, length))))
        expect(positions).toEqual([...positions].sort((a, b) => a - b))
        names.forEach((each, i) => acked.push([each, positions[i] as number]))
      }
      return acked
    }
    const writing = Promise.all(loglets.map((loglet, i) => writer(loglet, `${i}`)))
    const [first] = loglets as [Loglet]
    await first.waitTail(position(100))
    await servers.kill(await servers.leader())
    await first.waitTail((await first.checkTail()).tail)
    over.value = true
    const acked = (await writing).flat()
    const { tail } = await first.checkTail()
    const names: string[] = []
    while (names.length < tail)
      for (const item of await first.readNext(position(names.length), tail, 4 << 20))
        names.push(item.kind === 'entry' ? nameOf(item.bytes) : item.gap)
    // Every append was acked, so there is nothing else.
    expect(acked).toHaveLength(tail)
    for (const [name, at] of acked) expect(names[at]).toBe(name)
    for (const loglet of loglets) await loglet.close()
  })

  it('reports which servers are unreachable', async () => {
    await Promise.all(servers.hosts.map((_, i) => servers.kill(i)))
    const error: unknown = await provider()
      .prove(uniqueParams())
      .catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(LogletUnavailableError)
    for (const host of servers.hosts) expect((error as Error).message).toContain(host)
  })
})
