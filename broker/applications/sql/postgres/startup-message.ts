// The first message of a PostgreSQL connection, and how to tell it from a Kafka request.
//
//   PostgreSQL  length (i32, including itself) · major (i16) · minor (i16) · name NUL value NUL … NUL
//   Kafka       length (i32, excluding itself) · API key (i16) · version (i16) · correlation id (i32) · client id …
//
// SSLRequest, GSSENCRequest and CancelRequest have the major version 1234, which is no API key. A StartupMessage has 3,
// the key of Metadata. Read as a Kafka request it lacks four bytes, so detection never waits for more than Kafka would.

import type { Detection } from '../../../gateway/protocol-detection.ts'

export const protocolVersion = 3 << 16
export const requestCode = { cancel: 80_877_102, ssl: 80_877_103, gssEncryption: 80_877_104 }
/** As in PostgreSQL. */
export const startupBytesMax = 10_000
/** From this version on, Metadata requests have variable-length integers. */
const flexibleMetadataVersion = 9
/** In a Kafka request, after the client id's length (i16). */
const clientIdAt = 14

export function detectPostgres(bytes: Buffer): Detection {
  if ((bytes[0] ?? 0) !== 0) return 'mismatch'
  if (bytes.length < 8) return 'incomplete'
  const length = bytes.readInt32BE()
  if (length < 8) return 'mismatch'
  if (Object.values(requestCode).includes(bytes.readInt32BE(4))) return 'match'
  // No parameter name starts with NUL, but the first correlation id of a Kafka client does.
  if (bytes.readInt16BE(4) !== 3 || bytes[8] === 0) return 'mismatch'
  if (bytes.length < Math.min(length, startupBytesMax)) return 'incomplete'
  if (length > startupBytesMax) return startsWithParameters(bytes) ? 'match' : 'mismatch'
  const message = bytes.subarray(0, length)
  if (startupParameters(message) === undefined) return 'mismatch'
  const bodyAt = clientIdAt + Math.max(0, message.readInt16BE(clientIdAt - 2))
  if (!mayStartMetadataRequest(message, bodyAt)) return 'match'
  // A PostgreSQL client now waits for the server, while a Kafka client sends the rest. What would be the client id
  // spans several of its parameters, and so contains NUL.
  const isKafka = bytes.length > length || !message.subarray(clientIdAt, bodyAt).includes(0)
  return isKafka ? 'mismatch' : 'ambiguous'
}

/** @returns undefined unless the message is well-formed and names a user */
export function startupParameters(message: Buffer): Map<string, string> | undefined {
  const strings = message.toString('utf8', 8).split('\0')
  if (strings.pop() !== '' || strings.pop() !== '' || strings.length % 2 !== 0) return undefined
  const parameters = new Map<string, string>()
  for (let at = 0; at < strings.length; at += 2)
    parameters.set(strings[at] as string, strings[at + 1] as string)
  return parameters.has('') || !parameters.get('user') ? undefined : parameters
}

/** For a message that is too long, so that it gets PostgreSQL's error. A Kafka request has binary counts among them. */
function startsWithParameters(bytes: Buffer): boolean {
  const strings = bytes.toString('latin1', 8, startupBytesMax).split('\0').slice(0, -1)
  const names = strings.filter((_, i) => i % 2 === 0)
  const isKnownVersion = bytes.readInt16BE(6) < flexibleMetadataVersion
  return isKnownVersion && names.length > 0 && names.every(name => /^[\w.]+$/.test(name))
}

/** False only if no four further bytes can make the message a Metadata request. */
function mayStartMetadataRequest(message: Buffer, bodyAt: number): boolean {
  // Each version's body has at least four bytes.
  if (bodyAt > message.length) return false
  if (message.readInt16BE(6) >= flexibleMetadataVersion) return true
  const topics = Buffer.concat([message.subarray(bodyAt), Buffer.alloc(4)]).readInt32BE()
  return topics <= message.length - bodyAt
}
