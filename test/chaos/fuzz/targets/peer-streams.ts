// The messages of the replication streams. The first byte of an input selects the decoder. Each message has one
// encoding, so whatever a decoder accepts must encode to the same bytes.

import { position } from '../../../../loglets/contract.ts'
import { NativeError } from '../../../../loglets/native/messages.ts'
import {
  decodeAck,
  decodeAppend,
  decodeResults,
  decodeStore,
  encodeAck,
  encodeAppend,
  encodeResults,
  encodeStore,
} from '../../../../loglets/native/stream-messages.ts'
import { must, rejectedWith, type Target } from '../target.ts'

const codes = new Set(['INVALID_REQUEST'])

/** Three chunks, whose boundaries depend on the last byte. */
function split(bytes: Buffer): readonly Buffer[] {
  const at = (bytes.at(-1) ?? 0) % 32
  return [bytes.subarray(0, at), bytes.subarray(at, 2 * at), bytes.subarray(2 * at)]
}

/** Undefined if the message has an error text, whose invalid UTF-8 is replaced. */
const roundTrips: readonly ((bytes: Buffer) => readonly Uint8Array[] | undefined)[] = [
  bytes => encodeStore(decodeStore(split(bytes))),
  bytes => encodeAck(decodeAck(bytes)),
  bytes => encodeAppend(decodeAppend(split(bytes))),
  bytes => {
    const message = decodeResults(bytes)
    const outcomes = message.results.map(({ outcome }) => outcome)
    const isCommitted = outcomes.every(at => typeof at !== 'number' || at < message.knownTail)
    must(isCommitted, 'an append is acked at or past the tail')
    return outcomes.some(outcome => outcome instanceof Error) ? undefined : encodeResults(message)
  },
]

const input = (decoder: number, chunks: readonly Uint8Array[]): Uint8Array =>
  Buffer.concat([Uint8Array.of(decoder), ...chunks])
const entry = [Uint8Array.of(1, 2), Uint8Array.of(3)]

export const peerStreams: Target = {
  name: 'peer-streams',
  seeds: () => [
    input(0, encodeStore({ at: 7, knownTail: 5, entries: [entry, [new Uint8Array(300)], entry] })),
    input(0, encodeStore({ at: 2 ** 48 - 1, knownTail: 2 ** 48 - 1, entries: [] })),
    input(0, encodeStore({ at: 7, knownTail: 5, entries: [{ request: 2, bytes: 300 }, entry] })),
    input(1, encodeAck(2 ** 32)),
    input(2, encodeAppend({ request: 3, limit: undefined, entry })),
    input(2, encodeAppend({ request: 4, limit: 0, entry })),
    ...[position(8), { next: position(9) }, new NativeError('LOGLET_SEALED', 'it is sealed')].map(
      outcome => {
        const results = [
          { request: 1, outcome: position(7) },
          { request: 2, outcome },
        ]
        return input(3, encodeResults({ knownTail: 9, results }))
      },
    ),
  ],
  run: bytes => {
    const message = Buffer.from(bytes.subarray(1))
    let encoded: readonly Uint8Array[] | undefined
    try {
      encoded = roundTrips[(bytes[0] ?? 0) % roundTrips.length]?.(message)
    } catch (error) {
      return rejectedWith(error, codes)
    }
    must(encoded === undefined || Buffer.concat(encoded).equals(message), 'it encodes differently')
    return true
  },
}
