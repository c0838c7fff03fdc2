// Checkpoints (c2sp.org/tlog-checkpoint) as notes with an Ed25519 signature (c2sp.org/signed-note).
//
//   checkpoint    ORIGIN \n SIZE \n base64(root) \n \n — ORIGIN base64(key id · signature) \n
//   verifier key  ORIGIN + hex(key id) + base64(0x01 · public key), as in Go's sumdb/note
//   key id        the first 4 bytes of SHA-256(ORIGIN · \n · 0x01 · public key)

import { createPublicKey, generateKeyPairSync, type KeyObject, sign, verify } from 'node:crypto'
import { latin1Bytes, latin1Of } from '../../../core/batches/latin1.ts'
import { type Hash, hashBytes, sha256 } from './merkle.ts'

export interface Checkpoint {
  readonly origin: string
  readonly size: number
  readonly root: Hash
}

/** The key's name is the origin of its checkpoints. */
export interface VerifierKey {
  readonly origin: string
  readonly id: Buffer
  readonly publicKey: KeyObject
}

const ed25519 = 0x01
const keyIdBytes = 4
const signaturesMax = 100
const notePattern = /^(\S+)\n(0|[1-9]\d{0,14})\n(\S+)\n\n(?:— \S+ \S+\n)+$/

/** A new private key in PEM format. */
export function newSigningKey(): string {
  const { privateKey } = generateKeyPairSync('ed25519')
  return privateKey.export({ format: 'pem', type: 'pkcs8' }).trim()
}

/** The signature type and the 32 bytes of the public key, in base64. Takes a private or a public key. */
export function encodePublicKey(key: KeyObject): string {
  const { x = '' } = key.export({ format: 'jwk' })
  return Buffer.concat([Buffer.of(ed25519), Buffer.from(x, 'base64url')]).toString('base64')
}

function keyIdOf(origin: string, encodedKey: string): Buffer {
  const input = Buffer.concat([Buffer.from(`${origin}\n`), Buffer.from(encodedKey, 'base64')])
  return latin1Bytes(sha256(input)).subarray(0, keyIdBytes)
}

export function formatVerifierKey(origin: string, key: KeyObject): string {
  const encoded = encodePublicKey(key)
  return `${origin}+${keyIdOf(origin, encoded).toString('hex')}+${encoded}`
}

/** Undefined if the text is malformed. */
export function parseVerifierKey(text: string): VerifierKey | undefined {
  const [, origin, hex, encoded = ''] =
    /^([^\s+]+)\+([\da-f]{8})\+([A-Za-z\d+/]{44})$/.exec(text) ?? []
  if (origin === undefined) return undefined
  const [id, bytes] = [keyIdOf(origin, encoded), Buffer.from(encoded, 'base64')]
  if (bytes[0] !== ed25519 || id.toString('hex') !== hex) return undefined
  const key = { kty: 'OKP', crv: 'Ed25519', x: bytes.toString('base64url', 1) }
  return { origin, id, publicKey: createPublicKey({ key, format: 'jwk' }) }
}

export function signCheckpoint({ origin, size, root }: Checkpoint, privateKey: KeyObject): string {
  const text = `${origin}\n${size}\n${latin1Bytes(root).toString('base64')}\n`
  const id = keyIdOf(origin, encodePublicKey(privateKey))
  const signature = Buffer.concat([id, sign(null, Buffer.from(text), privateKey)])
  return `${text}\n— ${origin} ${signature.toString('base64')}\n`
}

/** Decodes a hash in base64. Undefined if the text is malformed. */
export function parseHash(text: string): Hash | undefined {
  const bytes = Buffer.from(text, 'base64')
  return bytes.length === hashBytes && bytes.toString('base64') === text
    ? latin1Of(bytes)
    : undefined
}

/**
 * Parses a signed checkpoint without verifying it. Undefined if it is malformed. Only complete signature lines may
 * follow the root: they are not signed, and other text could pass for the next checkpoint of a state file.
 */
export function parseCheckpoint(note: string): Checkpoint | undefined {
  const [, origin, size, encodedRoot = ''] = notePattern.exec(note) ?? []
  const root = parseHash(encodedRoot)
  if (origin === undefined || root === undefined) return undefined
  return { origin, size: Number(size), root }
}

/** Whether the key has signed the note. Signatures of other keys, such as those of witnesses, are ignored. */
export function isSignedBy(note: string, { origin, id, publicKey }: VerifierKey): boolean {
  const end = note.lastIndexOf('\n\n') + 1
  const [text, prefix] = [Buffer.from(note.slice(0, end)), `— ${origin} `]
  return note
    .slice(end + 1)
    .split('\n', signaturesMax)
    .filter(line => line.startsWith(prefix))
    .map(line => Buffer.from(line.slice(prefix.length), 'base64'))
    .some(
      bytes =>
        id.equals(bytes.subarray(0, keyIdBytes)) &&
        verify(null, text, publicKey, bytes.subarray(keyIdBytes)),
    )
}
