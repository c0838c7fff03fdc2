// SCRAM (RFC 5802, 7677) with an API key or a user's password. The client proves that it knows the secret, and the
// broker that it has the verifiers, without the secret being sent.
//
// The client that creates a key also computes its verifiers (client/admin/scram-verifiers.ts), so the broker never sees
// the key. They are stored in one block:
//
//    0  u32 iterations
//    4  salt, 16 bytes
//   20  StoredKey and ServerKey for SHA-256, 32 bytes each
//   84  StoredKey and ServerKey for SHA-512, 64 bytes each

import { createHash, createHmac, randomBytes, timingSafeEqual } from 'node:crypto'
import { viewOf } from '../../../wire/bytes/view.ts'
import type { ScramMechanism, ScramVerifier } from './scram-credential.ts'

export const scramVerifierBytes = 212
export const scramHashes = ['sha256', 'sha512'] as const
export type ScramHash = (typeof scramHashes)[number]

export const mechanismOf: Readonly<Record<ScramHash, ScramMechanism>> = {
  sha256: 'SCRAM-SHA-256',
  sha512: 'SCRAM-SHA-512',
}

const saltAt = 4
const keysAt = 20
const iterationsMin = 4096
const iterationsMax = 100_000
/** Kafka's limit for a user's password. */
const scramIterationsMax = 16_384
const scramSaltBytesMax = 256
const layout: Readonly<Record<ScramHash, { readonly at: number; readonly bytes: number }>> = {
  sha256: { at: keysAt, bytes: 32 },
  sha512: { at: keysAt + 64, bytes: 64 },
}

/** Checks the length and the iteration count. Kafka's Java client rejects fewer iterations. */
export function isScramVerifier(bytes: Uint8Array): boolean {
  if (bytes.length !== scramVerifierBytes) return false
  const iterations = viewOf(bytes).getUint32(0)
  return iterations >= iterationsMin && iterations <= iterationsMax
}

/** Reads one hash's verifier from the block of an API key. */
function keyVerifier(block: Uint8Array, hash: ScramHash): ScramVerifier {
  const { at, bytes } = layout[hash]
  return {
    iterations: viewOf(block).getUint32(0),
    salt: block.subarray(saltAt, keysAt),
    storedKey: block.subarray(at, at + bytes),
    serverKey: block.subarray(at + bytes, at + 2 * bytes),
  }
}

/** A password as Kafka's clients send it. */
export interface SaltedPassword extends Pick<ScramVerifier, 'iterations' | 'salt'> {
  readonly saltedPassword: Uint8Array
}

export function passwordVerifier(
  mechanism: ScramMechanism,
  { iterations, salt, saltedPassword }: SaltedPassword,
): ScramVerifier {
  const hash = hashOf(mechanism)
  const keyOf = (label: string): Buffer => createHmac(hash, saltedPassword).update(label).digest()
  const storedKey = createHash(hash).update(keyOf('Client Key')).digest()
  return { iterations, salt: Uint8Array.from(salt), storedKey, serverKey: keyOf('Server Key') }
}

/** Why a user's verifier is unacceptable, if it is. */
export function verifierProblem(
  mechanism: ScramMechanism,
  { iterations, salt, storedKey, serverKey }: ScramVerifier,
): string | undefined {
  if (iterations < iterationsMin || iterations > scramIterationsMax)
    return `${iterations} iterations: use ${iterationsMin} to ${scramIterationsMax} (scramIterationsMax)`
  if (salt.length === 0 || salt.length > scramSaltBytesMax)
    return `a salt of ${salt.length} bytes: use 1 to ${scramSaltBytesMax} (scramSaltBytesMax)`
  const { bytes } = layout[hashOf(mechanism)]
  const hasKeys = storedKey.length === bytes && serverKey.length === bytes
  return hasKeys ? undefined : `the keys of ${mechanism} must have ${bytes} bytes`
}

function hashOf(mechanism: ScramMechanism): ScramHash {
  return mechanism === mechanismOf.sha256 ? 'sha256' : 'sha512'
}

/** A malformed message or a wrong key. The error message is for the broker's log. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
}

export class ScramExchange {
  /** The user name that the client sent. */
  readonly user: string
  readonly hash: ScramHash
  readonly verifier: ScramVerifier
  private readonly clientFirst: string
  private readonly nonce: string
  private readonly binding: string
  private readonly serverFirst: string

  /**
   * `verifierOf` returns a verifier or an API key's block. It MUST do so for an unknown user too, and return the same
   * one each time.
   * @throws ScramError
   */
  constructor(
    hash: ScramHash,
    message: string,
    verifierOf: (user: string) => ScramVerifier | Uint8Array,
  ) {
    const parts = /^(n|y|p=[^,]*),([^,]*),(n=([^,]*),r=([!-+\--~]+)(?:,.*)?)$/s.exec(message)
    if (parts === null) throw new ScramError('the first message is not a SCRAM message')
    const [, flag = '', authzid = '', bare = '', user = '', nonce = ''] = parts
    if (flag.startsWith('p')) throw new ScramError('channel binding is not supported')
    this.hash = hash
    this.user = user.replaceAll('=2C', ',').replaceAll('=3D', '=')
    const found = verifierOf(this.user)
    this.verifier = found instanceof Uint8Array ? keyVerifier(found, hash) : found
    this.clientFirst = bare
    this.nonce = nonce + randomBytes(18).toString('base64url')
    this.binding = Buffer.from(`${flag},${authzid},`).toString('base64')
    const salt = Buffer.from(this.verifier.salt).toString('base64')
    this.serverFirst = `r=${this.nonce},s=${salt},i=${this.verifier.iterations}`
  }

  /** The server-first message. Pass the client's response to {@link finish}. */
  get challenge(): string {
    return this.serverFirst
  }

  /** @returns the server-final message @throws ScramError */
  finish(message: string): string {
    const parts = /^(c=([^,]+),r=([^,]+)(?:,.*)?),p=([A-Za-z0-9+/=]+)$/s.exec(message)
    if (parts === null) throw new ScramError('the final message is not a SCRAM message')
    const [, withoutProof = '', binding, nonce, proof = ''] = parts
    // Old versions of librdkafka prepend their own nonce again, and Kafka accepts that.
    if (nonce?.endsWith(this.nonce) !== true || binding !== this.binding)
      throw new ScramError('the final message does not match the first')
    const { storedKey, serverKey } = this.verifier
    const signed = `${this.clientFirst},${this.serverFirst},${withoutProof}`
    const signature = createHmac(this.hash, storedKey).update(signed).digest()
    const given = Buffer.from(proof, 'base64')
    if (given.length !== storedKey.length) throw new ScramError('the proof has the wrong length')
    const clientKey = signature.map((byte, i) => byte ^ (given[i] as number))
    const isValid = timingSafeEqual(createHash(this.hash).update(clientKey).digest(), storedKey)
    if (!isValid) throw new ScramError('the proof is wrong')
    return `v=${createHmac(this.hash, serverKey).update(signed).digest('base64')}`
  }
}

/** A fake verifier for an unknown user. Without `secret`, it cannot be distinguished from a real one. */
export function fakeVerifier(user: string, secret: Uint8Array): Uint8Array {
  const verifier = Buffer.alloc(scramVerifierBytes)
  createHmac('sha512', secret).update(user).digest().copy(verifier, saltAt)
  verifier.writeUInt32BE(iterationsMin)
  return verifier
}

/**
 * A fake verifier that resembles one of `real`, since tools differ in their salts and iteration counts. The choice
 * uses rendezvous hashing, so it is the same on all brokers and rarely changes. Undefined if `real` is empty.
 */
export function fakeVerifierLike(
  real: Iterable<ScramVerifier>,
  user: string,
  secret: Uint8Array,
): ScramVerifier | undefined {
  const seed = createHmac('sha512', secret).update(user).digest()
  const scoreOf = ({ storedKey }: ScramVerifier): number =>
    viewOf(storedKey).getInt32(0) ^ seed.readInt32BE(0)
  let model: ScramVerifier | undefined
  for (const each of real) if (model === undefined || scoreOf(each) > scoreOf(model)) model = each
  if (model === undefined) return undefined
  const { iterations, salt, storedKey } = model
  const random = createHash('shake256', { outputLength: Math.max(17, salt.length) })
    .update(seed)
    .update(storedKey)
    .digest()
  // Kafka's Java client uses a random number of 130 bits, written in base 36.
  const isBase36 = salt.length <= 26 && /^[0-9a-z]+$/.test(String.fromCharCode(...salt))
  const fake = isBase36
    ? Buffer.from((BigInt(`0x${random.toString('hex', 0, 17)}`) >> 6n).toString(36))
    : random.subarray(0, salt.length)
  const noKey = new Uint8Array(storedKey.length)
  return { iterations, salt: fake, storedKey: noKey, serverKey: noKey }
}
