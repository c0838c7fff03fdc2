// Computes the SCRAM verifiers with which a broker authenticates Kafka clients without ever seeing the API key (RFC
// 5802, section 3). broker/core/security/scram.ts documents the layout.

import { joinBytes } from '../../wire/bytes/join-bytes.ts'
import { viewOf } from '../../wire/bytes/view.ts'

const iterations = 4096
const saltBytes = 16
const encoder = new TextEncoder()

export async function scramVerifiers(password: string): Promise<Uint8Array> {
  const salt = crypto.getRandomValues(new Uint8Array(saltBytes))
  const head = new Uint8Array(4 + saltBytes)
  viewOf(head).setUint32(0, iterations)
  head.set(salt, 4)
  return joinBytes([
    head,
    ...(await keysOf(password, salt, 'SHA-256', 256)),
    ...(await keysOf(password, salt, 'SHA-512', 512)),
  ])
}

/** StoredKey and ServerKey. */
async function keysOf(
  password: string,
  salt: Uint8Array<ArrayBuffer>,
  hash: string,
  bits: number,
): Promise<readonly [Uint8Array, Uint8Array]> {
  const { subtle } = crypto
  const base = await subtle.importKey('raw', encoder.encode(password), 'PBKDF2', false, [
    'deriveBits',
  ])
  const salted = await subtle.deriveBits({ name: 'PBKDF2', hash, salt, iterations }, base, bits)
  const hmac = await subtle.importKey('raw', salted, { name: 'HMAC', hash }, false, ['sign'])
  const clientKey = await subtle.sign('HMAC', hmac, encoder.encode('Client Key'))
  const storedKey = await subtle.digest(hash, clientKey)
  const serverKey = await subtle.sign('HMAC', hmac, encoder.encode('Server Key'))
  return [new Uint8Array(storedKey), new Uint8Array(serverKey)]
}
