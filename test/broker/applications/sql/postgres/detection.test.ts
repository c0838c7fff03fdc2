// Telling PostgreSQL's clients from Kafka's on one port.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setImmediate as nextIteration } from 'node:timers/promises'
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { detectPostgres } from '../../../../../broker/applications/sql/postgres/startup-message.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { readHeader, readRequest, writeRequest } from '../../../../../wire/kafka/codec/api.ts'
import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import { testSeed } from '../../../../support/seed.ts'
import {
  cancelRequest,
  gssRequest,
  i16,
  i32,
  RawPostgres,
  sslRequest,
  startup,
} from './raw-client.ts'

const options = { seed: testSeed, numRuns: 300 }
const zeros = Buffer.alloc(4)
const ofLength = (length: number, user = 'admin'): Buffer => {
  const parameters = { user, database: 'logloom', application_name: '' }
  const padding = 'x'.repeat(length - startup(parameters).length)
  return startup({ ...parameters, application_name: padding })
}
/** With four more zeros it is a Metadata request, with the correlation id "user" and a client id of 97 ("a") bytes. */
const ambiguous = ofLength(111)

/** The first decision while the bytes arrive one at a time, or else the state after the last one. */
function decisionOn(bytes: Buffer): string {
  for (let length = 1; length < bytes.length; length++) {
    const detection = detectPostgres(bytes.subarray(0, length))
    if (detection === 'match' || detection === 'mismatch') return detection
  }
  return detectPostgres(bytes)
}

/** By the broker's own Kafka parser. */
function isMetadataRequest(request: Buffer): boolean {
  try {
    readRequest(metadata, readHeader(request.subarray(4)), request.subarray(4))
    return true
  } catch {
    return false
  }
}

const text = fc.string({
  unit: fc.constantFrom('a', '\u0001', '\u0002', '\u0008', '!', 'é'),
  maxLength: 40,
})
const startups = fc
  .tuple(text, text, fc.boolean(), fc.nat(13))
  .map(([user, database, isUserFirst, minor]) =>
    startup(isUserFirst ? { user: user || 'a', database } : { database, user: user || 'a' }, minor),
  )

describe('detection', () => {
  it('declines a request with any Kafka API key by its last byte', async () => {
    const request = fc
      .tuple(fc.oneof(fc.constant(3), fc.nat(100)), fc.nat(20), fc.uint8Array({ minLength: 6 }))
      .map(([key, version, rest]) =>
        Buffer.concat([i32(4 + rest.length), i16(key), i16(version), rest]),
      )
    await fc.assert(
      fc.property(request, bytes => decisionOn(bytes) === 'mismatch'),
      options,
    )
  })

  it('declines Metadata requests whose ids imitate startup parameters', async () => {
    const ids = fc.constantFrom(0, 1, 0x75736572, 0x61006200)
    const clientIds = fc.array(fc.constantFrom('user', '\0', 'x')).map(parts => parts.join(''))
    await fc.assert(
      fc.property(fc.nat(13), ids, clientIds, (version, correlationId, clientId) => {
        const header = { version, correlationId, clientId }
        const bytes = Buffer.concat(writeRequest(metadata, header, { topics: [] }))
        return decisionOn(bytes) === 'mismatch'
      }),
      options,
    )
  })

  it('declines a long Metadata request whose correlation id spells a parameter', () => {
    const topics = Array.from({ length: 100 }, (_, i) => ({ name: `${i}`.padEnd(200, 'x') }))
    for (let version = 0; version < 10; version++) {
      const header = { version, correlationId: 0x75736572, clientId: 'app' }
      const bytes = Buffer.concat(writeRequest(metadata, header, { topics }))
      expect(detectPostgres(bytes)).toBe('mismatch')
    }
  })

  it('matches a startup message only if no Metadata request starts with it', async () => {
    const tails = [zeros, i32(-1), i32(1), i32(0x01010101)]
    const seen = { match: 0, both: 0 }
    await fc.assert(
      fc.property(startups, message => {
        const decision = decisionOn(message)
        const requests = tails.map(tail => Buffer.concat([message, tail])).filter(isMetadataRequest)
        if (requests.length > 0) expect(decision).not.toBe('match')
        for (const request of requests) expect(decisionOn(request)).toBe('mismatch')
        if (decision === 'match') seen.match++
        if (requests.length > 0) seen.both++
      }),
      options,
    )
    expect(Math.min(seen.match, seen.both)).toBeGreaterThan(0)
  })

  it('matches an ordinary startup message at once, except at three lengths', () => {
    const lengths = Array.from({ length: 400 }, (_, i) => 60 + i)
    const undecided = (user: string): number[] =>
      lengths.filter(length => detectPostgres(ofLength(length, user)) !== 'match')
    expect(undecided('admin')).toEqual([111, 112, 113])
    expect(undecided('postgres')).toEqual([126, 127, 128])
  })

  it.each([
    ['a Kafka client id without NUL', startup({ user: '!'.padEnd(34, 'x') }), 'mismatch'],
    ['SSLRequest', sslRequest, 'match'],
    ['GSSENCRequest', gssRequest, 'match'],
    ['CancelRequest', cancelRequest(Buffer.alloc(8)), 'match'],
    ['version 3.2', startup({ user: 'ann' }, 2), 'match'],
    ['a startup message without a user', startup({ database: 'ann' }), 'mismatch'],
    ['a message above the limit', startup({ user: 'ann', options: 'x'.repeat(10_000) }), 'match'],
    ['a message of 100 kB', startup({ options: 'x'.repeat(100_000), user: 'ann' }), 'match'],
    ['HTTP', Buffer.from('G'), 'mismatch'],
    ['TLS', Buffer.of(22), 'mismatch'],
  ])('judges %s', (_, bytes, expected) => {
    expect(decisionOn(bytes)).toBe(expected)
  })
})

describe('a broker without --sql', () => {
  const messageTimeoutMs = 30_000
  let broker: RunningBroker
  beforeAll(async () => {
    broker = await startBroker({ loglet: 'memory', port: 0, messageTimeoutMs })
  })
  afterAll(() => broker.close())

  /** The broker reads each byte before the next one is sent. */
  async function trickle(bytes: Buffer): Promise<RawPostgres> {
    const accepted = new Promise<{ socket: Socket }>(resolve => {
      const listener = (message: unknown): void => resolve(message as { socket: Socket })
      subscribe('net.server.socket', listener)
      onTestFinished(() => void unsubscribe('net.server.socket', listener))
    })
    const client = new RawPostgres(broker.port)
    const { socket } = await accepted
    for (const [i, byte] of bytes.entries()) {
      client.send(Buffer.of(byte))
      while (socket.bytesRead <= i) await nextIteration()
    }
    return client
  }

  it('names the flag to a PostgreSQL client that sends one byte at a time', async () => {
    const [error, ...rest] = await (await trickle(startup())).replies()
    expect(error?.body.toString()).toMatch(/^SFATAL.*C08004.*--sql/)
    expect(rest).toEqual([])
  })

  async function sendAmbiguous(silenceMs: number): Promise<RawPostgres> {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const client = await trickle(ambiguous)
    vi.advanceTimersByTime(silenceMs)
    vi.useRealTimers()
    return client
  }

  it('serves a Kafka request that pauses after a whole startup message', async () => {
    const client = await sendAmbiguous(messageTimeoutMs - 1)
    client.send(zeros)
    const [response] = (await once(client.socket, 'data')) as [Buffer]
    expect(response.toString('latin1', 4, 8)).toBe('user')
  })

  it('takes that message for PostgreSQL once the Kafka request has timed out', async () => {
    const client = await sendAmbiguous(messageTimeoutMs)
    expect(await client.exchange()).toEqual(['E 08004'])
  })
})
