// SASL mechanisms for Kafka clients (KIP-12, KIP-43, KIP-84, KIP-255). Each is a token exchange that yields a
// principal.
//
//   PLAIN            one step, RFC 4616   the password is an API key or another token that the broker accepts
//   SCRAM-SHA-*      two steps, RFC 5802  a SCRAM user and its password, or an API key's id and the key
//   OAUTHBEARER      one step, RFC 7628   a JWT or another token

import type { Authenticator } from '../core/security/authenticator.ts'
import type { Principal } from '../core/security/principal.ts'
import {
  mechanismOf,
  type ScramExchange,
  type ScramHash,
  scramHashes,
} from '../core/security/scram.ts'

/** A token for the client. `principal` is set on the final one. */
export interface SaslResponse {
  readonly token: Uint8Array
  readonly principal?: Principal
}

/** Processes the client's next token. @throws AUTHENTICATION_FAILED */
export type SaslExchange = (token: Uint8Array) => Promise<SaslResponse>

const utf8 = new TextDecoder()
const noBytes = new Uint8Array(0)

const mechanisms: Readonly<
  Record<string, (authenticator: Authenticator, address: string) => SaslExchange>
> = {
  PLAIN: (authenticator, address) => async token => {
    const [, user = '', password = ''] = utf8.decode(token).split('\0')
    const principal = await authenticator.authenticate(password, address)
    if (!matchesUser(principal, user))
      return authenticator.reject(
        principal.mechanism,
        address,
        `the token does not belong to ${user}`,
      )
    return { token: noBytes, principal }
  },
  OAUTHBEARER: (authenticator, address) => async token => {
    const fields = utf8.decode(token).split('\u0001')
    const bearer = fields.find(field => /^auth=Bearer /i.test(field))?.slice('auth=Bearer '.length)
    return { token: noBytes, principal: await authenticator.authenticate(bearer?.trim(), address) }
  },
  ...Object.fromEntries(
    scramHashes.map(hash => [
      mechanismOf[hash],
      (authenticator: Authenticator, address: string) => scram(hash, authenticator, address),
    ]),
  ),
}

export const mechanismNames: readonly string[] = Object.keys(mechanisms)

/** Returns undefined for an unsupported mechanism. */
export function beginSasl(
  mechanism: string,
  authenticator: Authenticator,
  address: string,
): SaslExchange | undefined {
  return Object.hasOwn(mechanisms, mechanism)
    ? mechanisms[mechanism]?.(authenticator, address)
    : undefined
}

function scram(hash: ScramHash, authenticator: Authenticator, address: string): SaslExchange {
  let exchange: ScramExchange | undefined
  return async token => {
    const message = utf8.decode(token)
    if (exchange === undefined) {
      exchange = await authenticator.beginScram(hash, message, address)
      return { token: Buffer.from(exchange.challenge) }
    }
    const { principal, proof } = await authenticator.endScram(exchange, message, address)
    return { token: Buffer.from(proof), principal }
  }
}

/** The PLAIN user name must be the key's id, its principal, empty, or `token`. */
function matchesUser({ name, tokenId }: Principal, user: string): boolean {
  return ['', 'token', name, name.replace(/^User:/, ''), tokenId].includes(user)
}
