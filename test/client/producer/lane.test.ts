// The retries and timeouts of a lane, on a connection whose responses and clock the test controls.

import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import type { Connection } from '../../../client/connection/connection.ts'
import { RetryBudget } from '../../../client/connection/retry-budget.ts'
import { Lane, type Stamp } from '../../../client/producer/lane.ts'
import { ProducerIdSource } from '../../../client/producer/producer-id.ts'
import { type Frame, LogloomError } from '../../../wire/index.ts'

it('counts the wait for earlier writes toward retryAfterMs', async () => {
  let nowMs = 0
  const delays: number[] = []
  const clock = {
    nowMs: () => nowMs,
    wallMs: () => nowMs,
    random: () => 0,
    schedule: (delayMs: number) => {
      delays.push(delayMs)
      return () => {}
    },
  }
  const retries = new RetryBudget({ baseMs: 1, maxMs: 1 }, clock)
  const connection = {
    clock,
    retries,
    link: { channel: { seen: 0 }, limits: { producerInFlightMax: 5 } },
  }
  const lane = new Lane(connection as unknown as Connection, undefined, 't')
  const responders: ((response: Frame | Promise<Frame>) => void)[] = []
  const transmit = (): Promise<Frame> => new Promise(resolve => responders.push(resolve))
  for (let i = 0; i < 2; i++)
    lane.push({ count: 1, deadlineMs: 60_000, ready: true, transmit, succeed() {}, fail() {} })

  responders[1]?.(Promise.reject(new LogloomError('THROTTLED', 'busy', { retryAfterMs: 1000 })))
  await nextTurn()
  nowMs = 900
  responders[0]?.({})
  await nextTurn()
  expect(delays).toEqual([100])
})

it('names the timeout that has left a later request without an outcome', async () => {
  const connection = { link: { channel: { seen: 0 }, limits: { producerInFlightMax: 5 } } }
  const ids = { shared: async () => ({ producerId: 1, producerEpoch: 0 }) }
  const lane = new Lane(
    connection as unknown as Connection,
    ids as unknown as ProducerIdSource,
    't',
  )
  const errors: string[] = []
  const transmit = (): Promise<Frame> => new Promise(() => {})
  const fail = ({ code, message }: LogloomError): void => void errors.push(`${code} ${message}`)
  for (const deadlineMs of [100, 101])
    lane.push({ count: 1, deadlineMs, ready: true, transmit, succeed() {}, fail })
  await nextTurn()

  lane.expire(100)
  expect(errors).toEqual([
    'TIMEOUT t: sent, but no response arrived before the delivery timeout',
    'OUTCOME_UNKNOWN t: sent without a response, and an earlier request timed out',
  ])
})

it.each([
  ['a lost write', undefined, true, 9, [2, 0]],
  ['a lost rejection', undefined, false, 9, [2, 0]],
  ['a write that has survived', undefined, true, 10, [1, 1]],
  ['a lost write with a transactional ID', 'name', true, 9, [1, 1]],
])(
  'chooses the producer ID and sequence number after %s',
  async (_, name, isOk, position, next) => {
    let producerId = 0
    const connection = {
      clock: { nowMs: () => 0 },
      retries: { succeeded() {} },
      link: { channel: { seen: 10 }, limits: { producerInFlightMax: 5 } },
      call: async () => ({ producerId: ++producerId, producerEpoch: 0 }),
    } as unknown as Connection
    const lane = new Lane(connection, new ProducerIdSource(connection, name), 't')
    const sent: unknown[] = []
    const transmit = async (_link: unknown, stamp: Stamp | undefined): Promise<Frame> => {
      sent.push([stamp?.producerId, stamp?.sequence])
      if (isOk) return {}
      throw new LogloomError('CONFLICT', 'rejected', { decided: true })
    }
    const item = { count: 1, deadlineMs: 60_000, ready: true, transmit, succeed() {}, fail() {} }
    lane.push(item)
    await nextTurn()

    const divergence = new LogloomError('HISTORY_CHANGED', 'lost', { event: 'copy', position })
    Object.assign(connection, { divergence })
    lane.push(item)
    await nextTurn()
    expect(sent).toEqual([[1, 0], next])
  },
)
