// Subjects: the end users of an application, and their revocations (protocol.md 12.1).
//
// A subject belongs to its minter, which is the principal that minted its tokens, or the JWT issuer.
//
// A revocation has a time, and invalidates the tokens with a lower `issuedAt`. For a JWT, that is its `iat`. A minted
// token instead carries the time of its subject's latest revocation, which each revocation raises. The log therefore
// orders minting and revoking, and the brokers' clocks do not matter.

import { LogloomError } from '../../../wire/errors.ts'
import type { Principal } from './principal.ts'

/** The minter of all JWTs. No principal has this name. */
export const jwtMinter = 'jwt'
/** As for the name in a JWT. */
export const subjectLengthMax = 200
const subjectPattern = new RegExp(`^[^\\p{Cc}\\p{Cs}]{1,${subjectLengthMax}}$`, 'u')

export interface Revocation {
  /** `User:app`, or {@link jwtMinter}. */
  readonly minter: string
  readonly subject: string
  /** Unix time in ms. */
  readonly time: number
  /** Log time in ms by which all revoked tokens have expired; absent if that is unknown. */
  readonly expiresAt?: number
}

export interface Revocations {
  revocation(minter: string, subject: string): Revocation | undefined
}

/** @throws INVALID_REQUEST */
export function checkSubject(subject: string): string {
  if (subjectPattern.test(subject)) return subject
  throw new LogloomError(
    'INVALID_REQUEST',
    `subject ${JSON.stringify(subject.slice(0, 100))}: use 1 to ${subjectLengthMax} characters ` +
      '(subjectLengthMax) and no control characters',
    { field: 'subject', limit: subjectLengthMax, actual: subject.length },
  )
}

/** Whether the principal may name subjects. End users may not, since each subject has its own quota. */
export function isMinter({ mechanism }: Principal): boolean {
  return mechanism === 'api-key' || mechanism === 'admin-token'
}

/** Whether the credential is a JWT, or was minted from one. */
export function isFromJwt({ mechanism, tokenId }: Principal): boolean {
  return mechanism === 'jwt' || (mechanism === 'scoped-token' && tokenId === undefined)
}

export function isSubjectRevoked(revocations: Revocations, principal: Principal): boolean {
  const { name, subject, issuedAt = Number.NEGATIVE_INFINITY } = principal
  const revocation =
    subject === undefined
      ? isFromJwt(principal) && revocations.revocation(jwtMinter, name.slice('User:'.length))
      : revocations.revocation(name, subject)
  return typeof revocation === 'object' && issuedAt < revocation.time
}

/** A key that differs between principals and between their subjects. Names contain no control characters. */
export function userKey({ name, subject }: Pick<Principal, 'name' | 'subject'>): string {
  return subject === undefined ? name : `${name}\0${subject}`
}
