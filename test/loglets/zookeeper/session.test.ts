// The client session against fake servers that simulate rare behavior.

import { afterEach, describe, expect, it } from 'vitest'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import {
  openZooKeeper,
  type ZooKeeperEvent,
  type ZooKeeperOptions,
  type ZooKeeperSession,
} from '../../../loglets/zookeeper/session.ts'
import { freePort } from '../../harness/free-port.ts'
import { until } from '../../support/until.ts'
import {
  acceptSession,
  type FakeServer,
  type FakeServerOptions,
  operation,
  startFakeServer,
  writeStat,
} from './fake-server.ts'

const owned: { close(): Promise<void> }[] = []
afterEach(async () => {
  // Sessions first: they were opened last.
  for (const each of owned.splice(0).reverse()) await each.close()
})

async function serve(o: Partial<FakeServerOptions> = {}): Promise<FakeServer> {
  const server = await startFakeServer({
    serve: ({ xid }, client) => client.answer(xid, 0, writeStat),
    ...o,
  })
  owned.push(server)
  return server
}

/** Runs twenty times faster than real time, and counts pending sleeps. */
function fastClock(): Pick<Clock, 'now' | 'sleep'> & { asleep: number } {
  const clock = {
    asleep: 0,
    now: () => nodeClock.now() * 20,
    sleep: async (ms: number, signal?: AbortSignal) => {
      clock.asleep++
      try {
        await nodeClock.sleep(ms / 20, signal)
      } finally {
        clock.asleep--
      }
    },
  }
  return clock
}

function open(
  hosts: readonly string[],
  o: Partial<ZooKeeperOptions> = {},
): ZooKeeperSession & { readonly events: ZooKeeperEvent[] } {
  const events: ZooKeeperEvent[] = []
  const session = openZooKeeper({
    hosts,
    clock: nodeClock,
    // Do not shuffle the hosts.
    random: { next: () => 0 },
    onEvent: event => events.push(event),
    ...o,
  })
  owned.push(session)
  return Object.assign(session, { events })
}

describe('a session', () => {
  it('sends requests made before it connected first, in call order', async () => {
    const paths: string[] = []
    const server = await serve({
      serve: ({ xid, body }, client) => {
        paths.push(body.string())
        client.answer(xid, 0, writeStat)
      },
    })
    const later: Promise<unknown>[] = []
    const session = open([server.host], {
      onEvent: ({ type }) => {
        if (type === 'connected') later.push(session.exists('/3'))
      },
    })
    expect(session.state).toBe('connecting')
    await Promise.all([session.exists('/1'), session.exists('/2')])
    await Promise.all(later)
    expect(session.state).toBe('connected')
    expect(paths).toEqual(['/1', '/2', '/3'])
  })

  it('passes its session id and last zxid to the next server', async () => {
    const [first, second] = [await serve(), await serve()]
    const session = open([first.host, second.host])
    await session.exists('/a')
    await first.close()
    await until(() => session.events.some(({ type }) => type === 'disconnected'))
    await session.exists('/a')
    expect(first.clients[0]).toMatchObject({ sessionId: 0n, zxid: 0n })
    expect(second.clients[0]).toMatchObject({ sessionId: 7n, zxid: 101n })
    expect(session.events.map(({ type }) => type)).toEqual([
      'connected',
      'disconnected',
      'connected',
    ])
  })

  it('reports its expiry, wakes watchers and is replaced by a new session', async () => {
    const server = await serve({
      serve: ({ xid, body }, client) => {
        const isFatal = body.string() === '/fatal' && server.clients.length === 1
        client.answer(xid, isFatal ? -112 : 0, writeStat)
      },
    })
    const session = open([server.host])
    const changed = session.changed('/a', new AbortController().signal)
    await session.exists('/a')
    const inFlight = await Promise.allSettled([session.exists('/fatal'), session.exists('/a')])
    for (const outcome of inFlight)
      expect(outcome).toMatchObject({ reason: { code: 'SESSION_EXPIRED' } })
    await changed
    expect(await session.exists('/fatal')).toBeDefined()
    expect(session.events.map(({ type }) => type)).toEqual([
      'connected',
      'disconnected',
      'expired',
      'connected',
    ])
  })

  it('that expired while disconnected continues without reading older state', async () => {
    const server = await serve({
      onConnect: client => acceptSession(client, client.sessionId === 0n ? 10_000 : 0),
    })
    const session = open([server.host])
    await session.exists('/a')
    server.clients[0]?.socket.destroy()
    await until(() => server.clients.length === 3)
    await session.exists('/a')
    const connects = server.clients.map(({ sessionId, zxid }) => [sessionId, zxid])
    expect(connects).toEqual([
      [0n, 0n],
      [7n, 101n],
      [0n, 101n],
    ])
  })

  it('skips servers that are partitioned from the quorum', async () => {
    const [readOnly, good] = [
      await serve({ onConnect: client => acceptSession(client, 10_000, true) }),
      await serve(),
    ]
    const session = open([readOnly.host, good.host])
    await session.exists('/a')
    expect(readOnly.types).toEqual([])
    expect(session.events[0]).toMatchObject({
      type: 'refused',
      message: expect.stringContaining('read-only') as string,
    })
  })

  it('fails over from a server that stops responding', async () => {
    const [silent, good] = [
      await serve({
        sessionTimeoutMs: 300,
        serve: (_, { socket }) => socket.removeAllListeners('data'),
      }),
      await serve(),
    ]
    const session = open([silent.host, good.host])
    await expect(session.exists('/a')).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
    await session.exists('/a')
    expect(good.types).toEqual([operation.exists])
  })

  it('eventually reports the servers that it tried and their errors', async () => {
    const closed = `127.0.0.1:${await freePort()}`
    const rude = await serve({ onConnect: ({ socket }) => socket.destroy() })
    const session = open([closed, rude.host], { clock: fastClock() })
    const failed = session.exists('/a')
    await expect(failed).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    const { message } = (await failed.catch((error: unknown) => error)) as Error
    expect(message).toMatch(`${closed} connect ECONNREFUSED`)
    expect(message).toMatch(`${rude.host} closed the connection before a session began`)
  })

  it('rejects requests when too many bytes are pending', async () => {
    const session = open([`127.0.0.1:${await freePort()}`], { clock: fastClock() })
    const data = new Uint8Array(1_000_000)
    const write = (): Promise<unknown> => session.multi([{ type: 'set', path: '/a', data }])
    const waiting = Array.from({ length: 67 }, write)
    await expect(write()).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: expect.stringContaining('requests are already pending') as string,
    })
    // Capacity is released once they have failed.
    await Promise.allSettled(waiting)
    await expect(write()).rejects.toMatchObject({
      message: expect.stringContaining('cannot be reached') as string,
    })
  })
})

describe('a server that sends malformed responses', () => {
  const nonsense: Readonly<Record<string, string>> = {
    'a frame without an end': 'ffffffff',
    'a truncated response': '0000000400000001',
    'an unsolicited response': '000000100000007b000000000000000100000000',
    'a response without a body': '0000001000000001000000000000000100000000',
    'a notification without a path': '00000010ffffffff000000000000000100000000',
  }
  it.each(Object.entries(nonsense))('loses its client: %s', async (_, text) => {
    const server = await serve({
      serve: ({ xid }, client) => {
        if (server.clients.length === 1) client.socket.write(Buffer.from(text, 'hex'))
        else client.answer(xid, 0, writeStat)
      },
    })
    const session = open([server.host])
    await expect(session.exists('/a')).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
    expect(await session.exists('/a')).toMatchObject({ version: 0 })
    expect(server.clients).toHaveLength(2)
    expect(session.events[1]?.message).toMatch(/sent a malformed|which is not in flight/)
  })

  it('and one that is overloaded keeps its client', async () => {
    const server = await serve({ serve: ({ xid }, client) => client.answer(xid, -127) })
    const session = open([server.host])
    const failed = session.multi([{ type: 'delete', path: '/a' }])
    await expect(failed).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(session.state).toBe('connected')
  })
})

describe('credentials', () => {
  it('are sent first, and reread for each connection', async () => {
    const seen: string[] = []
    const server = await serve({
      serve: ({ xid, type, body }, client) => {
        if (type !== operation.auth) return client.answer(xid, 0, writeStat)
        body.int()
        seen.push(`${body.string()} ${body.string()}`)
        client.answer(xid)
      },
    })
    const passwords = ['one', 'two']
    const session = open([server.host], { auth: () => `me:${passwords.shift()}` })
    await session.exists('/a')
    server.clients[0]?.socket.destroy()
    await until(() => server.clients.length === 2)
    await session.exists('/a')
    expect(seen).toEqual(['digest me:one', 'digest me:two'])
    const { auth, exists } = operation
    expect(server.types).toEqual([auth, exists, auth, exists])
  })

  it('that are rejected or unreadable fail all requests immediately', async () => {
    const server = await serve({ serve: ({ xid }, client) => client.answer(xid, -115) })
    const refused = open([server.host], { auth: () => 'me:wrong' })
    await expect(refused.exists('/a')).rejects.toMatchObject({ code: 'AUTH_FAILED' })
    const unread = open([server.host], {
      auth: () => {
        throw new Error('/etc/zk cannot be read')
      },
    })
    await expect(unread.exists('/a')).rejects.toMatchObject({
      code: 'AUTH_FAILED',
      message: expect.stringContaining('/etc/zk cannot be read') as string,
    })
  })
})

describe('waiting for a change', () => {
  const notify = (server: FakeServer, path: string): void =>
    server.clients.at(-1)?.answer(-1, 0, out => out.int(3).int(3).string(path))

  it('resolves for all waiters of that node', async () => {
    const server = await serve({ serve: ({ xid }, client) => client.answer(xid, -101) })
    const session = open([server.host])
    const { signal } = new AbortController()
    const settled: string[] = []
    const waits = ['/a', '/a', '/b'].map(async path => {
      await session.changed(path, signal)
      settled.push(path)
    })
    await session.exists('/a')
    notify(server, '/a')
    await Promise.all(waits.slice(0, 2))
    expect(settled).toEqual(['/a', '/a'])
    notify(server, '/b')
    await Promise.all(waits)
  })

  it('rejects on abort, on a server error and when the session closes', async () => {
    const server = await serve({
      serve: ({ xid, body }, client) => client.answer(xid, body.string() === '/a' ? -102 : -101),
    })
    const session = open([server.host])
    const stop = new AbortController()
    const stopped = session.changed('/b', stop.signal)
    stop.abort(new Error('enough'))
    await expect(stopped).rejects.toThrow('enough')
    await expect(session.changed('/b', stop.signal)).rejects.toThrow('enough')
    const { signal } = new AbortController()
    await expect(session.changed('/a', signal)).rejects.toMatchObject({ code: 'NO_AUTH' })
    const waiting = session.changed('/b', signal)
    await session.exists('/b')
    const closed = session.close()
    await expect(waiting).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await closed
  })
})

describe('close', () => {
  it('waits for in-flight requests, closes the session on the server and leaks no timer or socket', async () => {
    const clock = fastClock()
    const server = await serve()
    const session = open([server.host], { clock })
    await session.exists('/a')
    const inFlight = session.exists('/b')
    await Promise.all([session.close(), session.close()])
    expect(await inFlight).toMatchObject({ version: 0 })
    expect(server.types.at(-1)).toBe(operation.close)
    await until(() => server.clients[0]?.socket.destroyed)
    expect(clock.asleep).toBe(0)
    expect(session.state).toBe('closed')
    await expect(session.exists('/a')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  })

  it('does not wait forever for an unresponsive server', async () => {
    const clock = fastClock()
    const server = await serve({ serve: (_, { socket }) => socket.pause() })
    const session = open([server.host], { clock })
    const lost = session.exists('/a')
    lost.catch(() => {})
    await until(() => server.types.length === 1)
    await session.close()
    await expect(lost).rejects.toMatchObject({ code: 'CONNECTION_LOSS' })
    expect(clock.asleep).toBe(0)
  })

  it('stops connection attempts', async () => {
    const clock = fastClock()
    const session = open([`127.0.0.1:${await freePort()}`], { clock, random: nodeRandom })
    const waiting = session.exists('/a')
    waiting.catch(() => {})
    await until(() => session.events.length > 3)
    await session.close()
    await expect(waiting).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(clock.asleep).toBe(0)
  })
})
