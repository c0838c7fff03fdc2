// The ZooKeeper client against real servers.

import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import {
  openZooKeeper,
  type ZooKeeperEvent,
  type ZooKeeperOptions,
  type ZooKeeperSession,
} from '../../../loglets/zookeeper/session.ts'
import { nodeBytesMax } from '../../../loglets/zookeeper/zookeeper.ts'
import { backendProgram } from '../../harness/installed.ts'
import { startZooKeeper, type ZooKeeperServers } from '../../support/backends/zookeeper-server.ts'
import { TestCa } from '../../support/broker/core/security/certificates.ts'
import { until } from '../../support/until.ts'

const program = backendProgram('zookeeper')
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (data: Uint8Array | undefined): string => new TextDecoder().decode(data)

const sessions: ZooKeeperSession[] = []
function open(hosts: readonly string[], o: Partial<ZooKeeperOptions> = {}): ZooKeeperSession {
  const session = openZooKeeper({ hosts, clock: nodeClock, random: nodeRandom, ...o })
  sessions.push(session)
  return session
}
afterEach(async () => {
  await Promise.all(sessions.splice(0).map(session => session.close()))
})

let nodes = 0
/** Creates a unique parent node for a test. */
async function makeRoot(session: ZooKeeperSession): Promise<string> {
  const path = `/test-${nodes++}`
  await session.multi([{ type: 'create', path, data: bytes('') }])
  return path
}

describe.skipIf('skip' in program)('a session with one server', () => {
  let server: ZooKeeperServers
  beforeAll(async () => {
    server = await startZooKeeper()
  })
  afterAll(() => server.close())

  it('creates, reads, changes, lists and deletes nodes', async () => {
    const session = open(server.hosts)
    const root = await makeRoot(session)
    const path = `${root}/ä`
    expect(await session.multi([{ type: 'create', path, data: bytes('one') }])).toEqual([{ path }])
    const found = await session.get(path)
    expect(textOf(found?.data)).toBe('one')
    expect(found?.stat).toEqual({ version: 0, cversion: 0, numChildren: 0, dataLength: 3 })
    const [changed] = await session.multi([{ type: 'set', path, data: bytes('three') }])
    expect(changed?.stat).toMatchObject({ version: 1, dataLength: 5 })
    expect(await session.children(root)).toEqual(['ä'])
    expect(await session.exists(root)).toMatchObject({ cversion: 1, numChildren: 1 })
    await session.multi([{ type: 'delete', path }])
    expect(await session.exists(path)).toBeUndefined()
    expect(await session.get(path)).toBeUndefined()
    expect(await session.children(path)).toBeUndefined()
  })

  it('compares versions as they are given, 0 included', async () => {
    const session = open(server.hosts)
    const path = await makeRoot(session)
    await session.multi([{ type: 'check', path, version: 0 }])
    await session.multi([{ type: 'set', path, data: bytes('1'), version: 0 }])
    const wrong = { code: 'BAD_VERSION', index: 0 }
    await expect(session.multi([{ type: 'check', path, version: 0 }])).rejects.toMatchObject(wrong)
    await expect(
      session.multi([{ type: 'set', path, data: bytes('2'), version: 0 }]),
    ).rejects.toMatchObject(wrong)
    await expect(session.multi([{ type: 'delete', path, version: 0 }])).rejects.toMatchObject(wrong)
    await session.multi([{ type: 'check', path }])
    await session.multi([{ type: 'delete', path, version: 1 }])
  })

  it('applies a multi atomically and reports the write that failed', async () => {
    const session = open(server.hosts)
    const root = await makeRoot(session)
    const create = (name: string) =>
      ({ type: 'create', path: `${root}/${name}`, data: bytes('') }) as const
    const failed = session.multi([
      create('a'),
      { type: 'check', path: `${root}/none` },
      create('b'),
    ])
    await expect(failed).rejects.toMatchObject({ code: 'NO_NODE', index: 1 })
    expect(await session.children(root)).toEqual([])
    await session.multi([create('a'), create('a/b')])
    await expect(session.multi([create('a')])).rejects.toMatchObject({ code: 'NODE_EXISTS' })
    await expect(session.multi([{ type: 'delete', path: `${root}/a` }])).rejects.toMatchObject({
      code: 'NOT_EMPTY',
    })
  })

  it('numbers a thousand concurrent creates in call order', async () => {
    const session = open(server.hosts)
    const root = await makeRoot(session)
    const results = await Promise.all(
      Array.from({ length: 1_000 }, (_, i) =>
        session.multi([
          { type: 'check', path: root },
          { type: 'create', path: `${root}/n`, data: bytes(`${i}`), sequential: true },
        ]),
      ),
    )
    const paths = results.map(([, created]) => created?.path)
    expect(paths).toEqual(paths.map((_, i) => `${root}/n${String(i).padStart(10, '0')}`))
  })

  it('stores the largest node, and rejects a larger one without losing the connection', async () => {
    const events: ZooKeeperEvent[] = []
    const session = open(server.hosts, { onEvent: event => events.push(event) })
    const root = await makeRoot(session)
    const path = `${root}/large`
    const data = new Uint8Array(nodeBytesMax).fill(7)
    await session.multi([{ type: 'create', path, data }])
    const found = await session.get(path)
    expect(found?.data.length).toBe(nodeBytesMax)
    expect(found?.data.every(byte => byte === 7)).toBe(true)
    await expect(
      session.multi([{ type: 'set', path, data: new Uint8Array(nodeBytesMax + 1) }]),
    ).rejects.toMatchObject({ code: 'TOO_LARGE' })
    await expect(
      session.multi(
        Array.from({ length: 10_000 }, () => ({
          type: 'check',
          path: `${root}/${'x'.repeat(50)}`,
        })),
      ),
    ).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect(await session.exists(path)).toMatchObject({ version: 0 })
    expect(events.map(({ type }) => type)).toEqual(['connected'])
  })

  it('notifies when a node is created, changed and deleted', async () => {
    const session = open(server.hosts)
    const other = open(server.hosts)
    const path = `${await makeRoot(session)}/watched`
    const { signal } = new AbortController()
    const steps = [
      { type: 'create', path, data: bytes('') },
      { type: 'set', path, data: bytes('1') },
      { type: 'delete', path },
    ] as const
    for (const step of steps) {
      const changed = session.changed(path, signal)
      // Requests are processed in order, so the watch is set once this returns.
      await session.exists(path)
      await other.multi([step])
      await changed
    }
  })

  it('hides the nodes of one user from others, also after a reconnect', async () => {
    const events: ZooKeeperEvent[] = []
    const alice = open(server.hosts, {
      auth: () => 'alice:secret',
      onEvent: event => events.push(event),
    })
    const anonymous = open(server.hosts)
    const path = await makeRoot(alice)
    const refused = { code: 'NO_AUTH' }
    await expect(anonymous.get(path)).rejects.toMatchObject(refused)
    await expect(
      anonymous.multi([{ type: 'create', path: `${path}/a`, data: bytes('') }]),
    ).rejects.toMatchObject({ ...refused, index: 0 })
    await expect(open(server.hosts, { auth: () => 'alice:wrong' }).get(path)).rejects.toMatchObject(
      refused,
    )
    await server.restart(0)
    await until(() => events.filter(({ type }) => type === 'connected').length === 2)
    expect(await alice.get(path)).toBeDefined()
  })

  it('wakes watchers after a connection loss', async () => {
    const session = open(server.hosts)
    const path = await makeRoot(session)
    const changed = session.changed(path, new AbortController().signal)
    await session.exists(path)
    await server.restart(0)
    await changed
    expect(await session.exists(path)).toMatchObject({ version: 0 })
  })

  it('opens a new session after an outage longer than the session timeout', async () => {
    const events: ZooKeeperEvent[] = []
    const session = open(server.hosts, {
      sessionTimeoutMs: 1_000,
      onEvent: event => events.push(event),
    })
    const path = await makeRoot(session)
    const count = (type: ZooKeeperEvent['type']): number =>
      events.filter(event => event.type === type).length
    // A resumed server may see the client before it notices the timeout, and keep the session.
    while (count('expired') === 0) {
      const [before, connected] = [count('refused'), count('connected')]
      server.pause(0)
      const lost = session.multi([{ type: 'set', path, data: bytes('') }])
      await expect(lost).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
      const changed = session.changed(path, new AbortController().signal)
      await until(() => count('refused') >= before + 2)
      server.resume(0)
      await until(() => count('connected') > connected)
      await session.multi([{ type: 'set', path, data: bytes('') }])
      await changed
    }
    expect(await session.exists(path)).toBeDefined()
  })
})

describe.skipIf('skip' in program)('a session with an ensemble', () => {
  let servers: ZooKeeperServers
  beforeAll(async () => {
    servers = await startZooKeeper({ servers: 3 })
  })
  afterAll(() => servers.close())

  it('survives a killed leader without losing or reordering writes', async () => {
    const events: ZooKeeperEvent[] = []
    const session = open(servers.hosts, { onEvent: event => events.push(event) })
    const root = await makeRoot(session)
    const stored: string[] = []
    let failed = 0
    const over = new AbortController()
    const write = async (writer: number): Promise<void> => {
      for (let i = 0; !over.signal.aborted; i++) {
        try {
          const data = bytes(`${writer}-${i}`)
          const [created] = await session.multi([
            { type: 'create', path: `${root}/n`, data, sequential: true },
          ])
          stored.push(`${created?.path}=${writer}-${i}`)
        } catch (error) {
          expect(error).toMatchObject({
            code: expect.stringMatching(/^(CONNECTION_LOSS|UNAVAILABLE)$/) as string,
          })
          failed++
        }
      }
    }
    const writers = Array.from({ length: 8 }, (_, i) => write(i))
    await until(() => stored.length > 100)
    const leader = await servers.leader()
    await servers.kill(leader)
    const before = stored.length
    await until(() => stored.length > before + 100)
    over.abort()
    await Promise.all(writers)
    // All servers drop their clients when the leader is gone.
    expect(failed).toBeGreaterThan(0)
    expect(events.filter(({ type }) => type === 'expired')).toEqual([])
    const paths = stored.map(each => each.slice(0, each.indexOf('=')))
    expect(paths).toEqual([...paths].sort())
    for (const each of stored) {
      const [path = '', text] = each.split('=')
      expect(textOf((await session.get(path))?.data)).toBe(text)
    }
    await servers.restart(leader)
  })

  it('fails over from an unresponsive server and keeps its session', async () => {
    const events: ZooKeeperEvent[] = []
    const session = open(servers.hosts, {
      sessionTimeoutMs: 6_000,
      onEvent: event => events.push(event),
    })
    const path = await makeRoot(session)
    const silent = servers.hosts.indexOf(events[0]?.host ?? '')
    servers.pause(silent)
    await until(() => events.at(-1)?.type === 'connected' && events.length > 1)
    servers.resume(silent)
    expect(events.at(-1)?.host).not.toBe(servers.hosts[silent])
    expect(events.map(({ type }) => type)).not.toContain('expired')
    await session.multi([{ type: 'check', path, version: 0 }])
  })
})

describe.skipIf('skip' in program)('a server with TLS and quotas', () => {
  const authority = new TestCa()
  let server: ZooKeeperServers
  beforeAll(async () => {
    const tls = authority.issue({ names: ['127.0.0.1'] })
    server = await startZooKeeper({ tls, enforceQuota: true })
  })
  afterAll(() => server.close())

  it('is used only if its CA is trusted', async () => {
    const session = open(server.tlsHosts, { tls: () => ({ ca: authority.cert }) })
    const path = await makeRoot(session)
    const data = new Uint8Array(nodeBytesMax)
    await session.multi([{ type: 'set', path, data }])
    expect((await session.get(path))?.data.length).toBe(nodeBytesMax)
    const otherClient = open(server.tlsHosts, { tls: () => ({ ca: new TestCa().cert }) })
    const plain = open(server.tlsHosts)
    const refused = await Promise.allSettled([otherClient.get(path), plain.get(path)])
    const [unknown, notEncrypted] = refused.map(each => 'reason' in each && String(each.reason))
    expect(unknown).toMatch(/127\.0\.0\.1:\d+ .*certificate/)
    expect(notEncrypted).toMatch(/127\.0\.0\.1:\d+ .*expects TLS/)
  })

  it('reports an exceeded quota', async () => {
    const session = open(server.hosts)
    const path = await makeRoot(session)
    const quota = `/zookeeper/quota${path}`
    await session.multi([
      { type: 'create', path: quota, data: bytes('') },
      {
        type: 'create',
        path: `${quota}/zookeeper_limits`,
        data: bytes('count=-1,bytes=-1=;byteHardLimit=10'),
      },
      { type: 'create', path: `${quota}/zookeeper_stats`, data: bytes('count=0,bytes=0') },
    ])
    await session.multi([{ type: 'create', path: `${path}/small`, data: bytes('12345') }])
    await expect(
      session.multi([{ type: 'create', path: `${path}/large`, data: bytes('1234567') }]),
    ).rejects.toMatchObject({ code: 'QUOTA_EXCEEDED', index: 0 })
  })
})
