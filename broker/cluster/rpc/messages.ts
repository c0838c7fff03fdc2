// RPC frames (protocol.md 9.2): `{ id, verb, body }` → `{ id, body }` or `{ id, error: { code, message } }`.
//
// Stream frames (9.3): `{ stream, verb, body }` opens one and `{ stream, error }` closes it. Its messages are not
// msgpack, which never uses their first byte:
//
//   0 u8 0xC1   1 u32 stream id   5 payload …
//
// The sender applies the receiver's checks and rejects a message that fails them, so that the connection stays up.

import type { Message } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { type Frame, packFrame } from '../../../wire/frames/frame.ts'
import { checkFrame } from '../../../wire/frames/guard.ts'
import { errorTextMax, peerFrameBytesMax, peerGuardLimits } from './peer-limits.ts'

/** @throws MESSAGE_TOO_LARGE, INVALID_REQUEST for a message that does not fit a frame */
export function packCall(id: number, verb: string, body: Message): Uint8Array {
  return pack({ id, verb, body: withoutUndefined(body) }, verb)
}

/** @throws like {@link packCall} */
export function packReply(id: number, verb: string, body: Message): Uint8Array {
  return pack({ id, body: withoutUndefined(body) }, `the reply to ${verb}`)
}

/** @throws like {@link packCall} */
export function packOpen(stream: number, verb: string, body: Message): Uint8Array {
  return pack({ stream, verb, body: withoutUndefined(body) }, verb)
}

export function packClose(stream: number, error: CodedError): Uint8Array {
  return packFrame({ stream, error: { code: error.code, message: error.message } })
}

const streamMarker = 0xc1
export const streamHeaderBytes = 5

export function streamHeader(stream: number): Buffer {
  const header = Buffer.allocUnsafe(streamHeaderBytes)
  header[0] = streamMarker
  header.writeUInt32BE(stream, 1)
  return header
}

/** The stream that a message belongs to; undefined for a msgpack frame. */
export function streamIdOf(bytes: Buffer): number | undefined {
  const isStream = bytes[0] === streamMarker && bytes.length >= streamHeaderBytes
  return isStream ? bytes.readUInt32BE(1) : undefined
}

export function packError(id: number, error: CodedError): Uint8Array {
  return packFrame({ id, error: { code: error.code, message: error.message } })
}

export interface CodedError {
  readonly code: string
  readonly message: string
}

/** A handler's rejection in the form sent to the caller. */
export function codedError(error: unknown): CodedError {
  const { code, message } = (typeof error === 'object' && error !== null ? error : {}) as {
    code?: unknown
    message?: unknown
  }
  return {
    code: typeof code === 'string' ? code.slice(0, 64) : 'INTERNAL',
    message: (typeof message === 'string' ? message : String(error)).slice(0, errorTextMax),
  }
}

/** The error in an error reply; undefined for other replies. */
export function readError(frame: Frame): CodedError | undefined {
  const { error } = frame
  if (typeof error !== 'object' || error === null) return undefined
  const { code, message } = error as Partial<CodedError>
  return typeof code === 'string' && typeof message === 'string' ? { code, message } : undefined
}

function pack(frame: Frame, description: string): Uint8Array {
  const bytes = packFrame(frame)
  if (bytes.length > peerFrameBytesMax)
    throw new LogloomError(
      'MESSAGE_TOO_LARGE',
      `${description} has ${bytes.length} bytes, the limit between nodes is ${peerFrameBytesMax} ` +
        `(peerFrameBytesMax): send less at a time`,
      { limit: peerFrameBytesMax, actual: bytes.length },
    )
  checkFrame(bytes, peerGuardLimits)
  return bytes
}

function withoutUndefined(message: Message): Frame {
  for (const key in message)
    if (message[key] === undefined)
      return Object.fromEntries(Object.entries(message).filter(([, value]) => value !== undefined))
  return message
}
