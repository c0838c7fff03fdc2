// The authenticated client of a connection.

import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { Grant } from './grant.ts'
import type { ScramCredential } from './scram-credential.ts'

/** How a client authenticated; `none` while authentication is off. */
export const mechanisms = [
  'none',
  'admin-token',
  'api-key',
  'jwt',
  'scoped-token',
  'scram',
] as const
export type Mechanism = (typeof mechanisms)[number]

export interface Principal {
  /** In Kafka's format: `User:alice`. */
  readonly name: string
  readonly mechanism: Mechanism
  /** Whether the principal bypasses ACLs. */
  readonly superUser: boolean
  /** The API key or admin token that was presented or that minted the scoped token. Revoking it ends access. */
  readonly tokenId?: string
  /** Identifies a SCRAM user's credential. Deleting it ends access. */
  readonly scram?: Pick<ScramCredential, 'mechanism' | 'createdAt'>
  /** The issuer of a JWT. */
  readonly issuer?: string
  /** Wall-clock time in ms; absent if the credential never expires. */
  readonly expiresAt?: number
  /** Restricts a scoped token to a subset of its principal's permissions. */
  readonly scope?: readonly Grant[]
  /** The end user that a scoped token was minted for. */
  readonly subject?: string
  /** Orders the token relative to the revocations of its subject, see subject.ts. */
  readonly issuedAt?: number
}

/** The principal of all clients while authentication is off. */
export const anonymous: Principal = {
  name: 'User:ANONYMOUS',
  mechanism: 'none',
  superUser: true,
}

/** Identifies a principal and its credential in log lines. Contains no secrets. */
export interface Identity {
  readonly principal: string
  readonly mechanism: Mechanism
  readonly tokenId?: string
  readonly issuer?: string
  /** Not `subject`, which holds the arguments in an audit line. */
  readonly tokenSubject?: string
}

export function identityOf({ name, mechanism, tokenId, issuer, subject }: Principal): Identity {
  return {
    principal: name,
    mechanism,
    ...withoutUndefined({ tokenId, issuer, tokenSubject: subject }),
  }
}

/** The fields that name a client in `listConnections`. */
export function describePrincipal({ name, subject }: Principal = anonymous): {
  readonly principal: string
  readonly subject?: string
} {
  return subject === undefined ? { principal: name } : { principal: name, subject }
}
