// The client side of SASL PLAIN (RFC 4616), SCRAM (RFC 5802, 7677) and OAUTHBEARER (RFC 7628). Like Kafka, it does not
// apply SASLprep.

import { createHash, createHmac, pbkdf2, randomBytes } from 'node:crypto'
import { promisify } from 'node:util'
import type { PasswordMechanism } from './address.ts'
import { permanentError } from './errors.ts'

/** Sends one SASL message and returns the server's response. */
export type SaslExchange = (message: string) => Promise<string>

/** Kafka's own bounds. Fewer would make the proof cheap to crack, and more would occupy a thread. */
const iterationsMin = 4096
const iterationsMax = 16_384

/** @throws {KafkaError} */
export async function authenticateWithToken(token: string, exchange: SaslExchange): Promise<void> {
  const challenge = await exchange(`n,,\x01auth=Bearer ${token}\x01\x01`)
  // A server rejects a token with a challenge, and fails the exchange after the client's acknowledgement.
  if (challenge === '') return
  await exchange('\x01')
  throw permanentError(`Kafka rejected the token (${challenge.slice(0, 200)}): renew it`)
}

/** `credentials` is `USER:PASSWORD`. @throws {KafkaError} */
export async function authenticate(
  mechanism: PasswordMechanism,
  credentials: string,
  exchange: SaslExchange,
  nonce = randomBytes(18).toString('base64url'),
): Promise<void> {
  const colon = credentials.indexOf(':')
  const [user, password] = [credentials.slice(0, colon), credentials.slice(colon + 1)]
  if (mechanism === 'plain') {
    await exchange(`\0${user}\0${password}`)
    return
  }
  const [hash, keyBytes] = mechanism === 'scram-sha-256' ? ['sha256', 32] : ['sha512', 64]
  const hmac = (key: Uint8Array, text: string): Buffer =>
    createHmac(hash, key).update(text).digest()

  const clientFirst = `n=${user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`
  const serverFirst = await exchange(`n,,${clientFirst}`)
  const [, fullNonce = '', salt = '', count] =
    /^r=([^,]+),s=([^,]+),i=(\d+)/.exec(serverFirst) ?? []
  const iterations = Number(count)
  if (!fullNonce.startsWith(nonce) || !(iterations >= iterationsMin && iterations <= iterationsMax))
    throw permanentError(
      `Kafka sent an invalid SCRAM challenge: create the user with ${iterationsMin} to ${iterationsMax} iterations`,
    )

  const saltBytes = Buffer.from(salt, 'base64')
  const salted = await promisify(pbkdf2)(password, saltBytes, iterations, keyBytes, hash)
  const clientKey = hmac(salted, 'Client Key')
  const withoutProof = `c=biws,r=${fullNonce}`
  const signed = `${clientFirst},${serverFirst},${withoutProof}`
  const signature = hmac(createHash(hash).update(clientKey).digest(), signed)
  const proof = Buffer.from(clientKey.map((byte, i) => byte ^ (signature[i] as number)))
  const serverFinal = await exchange(`${withoutProof},p=${proof.toString('base64')}`)
  if (
    serverFinal.split(',')[0] !== `v=${hmac(hmac(salted, 'Server Key'), signed).toString('base64')}`
  )
    throw permanentError(
      "the server could not prove that it knows the user's SCRAM credentials: check the Kafka address",
    )
}
