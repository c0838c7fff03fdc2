// Moves for balance that meet a fault. A fake broker ignores `leave`, so a move lasts until the test or its limit ends it.

import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { LogloomError } from '../../../wire/index.ts'
import { until } from '../../support/until.ts'
import { FakeBroker } from '../fake-broker.ts'
import { JumpingClock } from '../table/jumping-clock.ts'

/** A clock that stands still, so that the two pings of a move take equally long. */
class SteppedClock extends JumpingClock {
  override nowMs(): number {
    return this.ahead.nowMs
  }
}

const hourMs = 3_600_000
let old: FakeBroker
let standby: FakeBroker
let target: FakeBroker
let clock: SteppedClock
let client: Client

beforeEach(async () => {
  old = await FakeBroker.start()
  standby = await FakeBroker.start()
  target = await FakeBroker.start(undefined, old.log)
  old.log.create('t')
  clock = new SteppedClock()
  let tokens = 0
  client = await connect([old.url, standby.url, target.url], {
    clock,
    token: () => `token-${tokens++}`,
    requestTimeoutMs: hourMs,
    deliveryTimeoutMs: hourMs,
    brokerTimeoutMs: hourMs,
    keepAliveMs: hourMs,
  })
})
afterEach(async () => {
  await client.close({ timeoutMs: 0 })
  await Promise.all([old, standby, target].map(broker => broker.stop()))
  expect(standby.connections).toBe(0)
})

function pushMove(writeMs = 0): void {
  old.push({ op: 'move', incarnation: 'i', url: target.url, clientsMax: 1, writeMs })
}

function askToMove(writeMs = 0): Promise<string> {
  const answers = ['stay', 'leave']
  for (const op of answers) old.seen.delete(op)
  pushMove(writeMs)
  return until(() => answers.find(op => old.count(op) > 0))
}

const send = (): Promise<unknown> => client.producer({ lingerMs: 0 }).send('t', { value: 'v' })

it('leaves a saturated broker, and resends before the waiting requests time out', async () => {
  old.plan = op => (op === 'produce' ? 'silent' : 'serve')
  const sent = send()
  await until(() => old.count('produce') > 0)
  expect(await askToMove(hourMs)).toBe('leave')
  const described = client.admin().describeTopic('t')
  clock.advance(hourMs / 2)
  expect(await sent).toMatchObject({ offset: 0 })
  expect((await described).partitions).toMatchObject([{ endOffset: 1 }])
})

it('keeps a lease although the old broker never finishes', async () => {
  const lease = await client.lease({ ttlMs: 800_000 })
  expect(await askToMove(100_000)).toBe('stay')
  expect(await askToMove(99_000)).toBe('leave')
  clock.advance(300_000)
  await until(() => target.count('renewLease') > 0)
  expect(lease.signal.aborted).toBe(false)
})

it('is no longer held back by a lease that has ended', async () => {
  await (await client.lease()).end()
  expect(await askToMove(hourMs)).toBe('leave')
})

it('does not risk duplicates of a producer without idempotence', async () => {
  await client.producer({ enableIdempotence: false, lingerMs: 0 }).send('t', { value: 'v' })
  expect(await askToMove(hourMs / 4)).toBe('stay')
  expect(await askToMove()).toBe('leave')
})

it('returns to its broker if the target shuts down', async () => {
  await askToMove()
  target.push({ op: 'goaway' })
  target.disconnect(1001)
  await until(() => target.peers === 0)
  old.disconnect(1001)
  await send()
  expect(client.currentStatus).toMatchObject({ type: 'open', url: old.url })
})

it('closes both connections if the client closes', async () => {
  await askToMove()
  await client.close()
  await until(() => old.peers + target.peers === 0)
  expect(client.currentStatus.type).toBe('closed')
})

it.each(['stays open', 'closes'])('retries a denial while the old connection %s', async fate => {
  const denial = new LogloomError('AUTHORIZATION_FAILED', 'denied')
  let id: unknown
  old.plan = (op, frame) => {
    if (op === 'authenticate' && fate === 'closes') return 'dropBefore'
    if (old.count('authenticate') > 0) return 'serve'
    id ??= frame['id']
    return id === frame['id'] ? 'silent' : denial
  }
  const granted = client.lease({ ttlMs: hourMs })
  await until(() => id)
  await askToMove()
  old.push({ id, error: denial.toWire() })
  expect(await granted).toMatchObject({ id: '1' })
  old.disconnect(1001)
})

it('warns and continues on its broker if the chunk does not load', async () => {
  const path = '../../../client/connection/move.ts'
  vi.doMock(path, () => Promise.reject(new Error('not found')))
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => (vi.doUnmock(path), warn.mockRestore()))
  pushMove()
  await until(() =>
    warn.mock.calls.some(([text]) => String(text).includes('cannot load the balancing code')),
  )
  await send()
  expect(target.connections).toBe(0)
})
