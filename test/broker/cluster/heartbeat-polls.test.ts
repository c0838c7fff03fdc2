// Periodic requests in heartbeats: what travels in one, and what falls back to a call of its own.

import { expect, it, onTestFinished } from 'vitest'
import { HeartbeatPolls } from '../../../broker/cluster/heartbeat-polls.ts'
import type { Handler, Message } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { openNode, urlOf } from './nodes.ts'

const verb = 'load.usage'
const options = { timeoutMs: 60_000 }

/** `a` polls `b`. `callers` has `b` for each poll that came in a heartbeat, and `a` for each call. */
async function setUp(handler: Handler = async (_, body) => body) {
  const [a, b] = [await openNode('a'), await openNode('b')]
  onTestFinished(async () => void (await Promise.all([a.close(), b.close()])))
  a.addPeer('b', urlOf(b))
  b.addPeer('a', urlOf(a))
  const callers: string[] = []
  for (const each of [verb, 'log.seal'])
    b.handle(each, (from, body) => {
      callers.push(from)
      return handler(from, body)
    })
  const [polls, served] = [new HeartbeatPolls(a, nodeClock), new HeartbeatPolls(b, nodeClock)]
  const beat = async (): Promise<void> => {
    const batch = polls.take('b')
    batch.settle(await served.respond(batch.fields))
  }
  const poll = (n: number, more = {}): Promise<Message> =>
    polls.poll('b', verb, () => ({ n }), { ...options, ...more })
  return { polls, served, callers, beat, poll }
}

it('carries the waiting polls in one heartbeat', async () => {
  const { callers, beat, poll } = await setUp()
  const [results] = await Promise.all([Promise.all([poll(1), poll(2)]), beat()])
  expect([results, callers]).toEqual([
    [{ n: 1 }, { n: 2 }],
    ['b', 'b'],
  ])
})

it.each<[string, Message | undefined]>([
  ['the heartbeat fails', undefined],
  ['the node does not know polls', { node: 'b' }],
])('sends a call if %s', async (_, response) => {
  const { polls, callers, poll } = await setUp()
  const result = poll(1)
  polls.take('b').settle(response)
  expect([await result, callers]).toEqual([{ n: 1 }, ['a']])
})

it('sends a call once a poll is expedited, and after the heartbeats have ended', async () => {
  const { polls, callers, poll } = await setUp()
  const expedite = new AbortController()
  const first = poll(1, { expedite: expedite.signal })
  expedite.abort()
  await first
  expect(polls.take('b').fields).toEqual({ polls: [] })
  const second = poll(2)
  polls.close()
  await Promise.all([second, poll(3)])
  expect(callers).toEqual(['a', 'a', 'a'])
})

it("reports a handler's error", async () => {
  const { beat, poll } = await setUp(() =>
    Promise.reject(Object.assign(new Error('no'), { code: 'X' })),
  )
  await Promise.all([expect(poll(1)).rejects.toMatchObject({ code: 'X' }), beat()])
})

it('does not hold the heartbeat for a slow handler', async () => {
  const { promise, resolve } = Promise.withResolvers<Message>()
  const { beat, poll } = await setUp(() => promise)
  const result = poll(1)
  await beat()
  resolve({ late: true })
  expect(await result).toEqual({ late: true })
})

it('serves no other verb, and nothing malformed', async () => {
  const { served, callers } = await setUp()
  const response = await served.respond({ polls: [{ verb: 'log.seal', body: {} }, 7, {}] })
  expect([response, callers]).toEqual([{ polled: [null, null, null] }, []])
})
