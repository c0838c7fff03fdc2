// The password of a SCRAM user (KIP-554), as the broker stores it: keys that verify it, never the password itself.

export const scramMechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
export type ScramMechanism = (typeof scramMechanisms)[number]

/** What the server needs for an exchange (RFC 5802, section 3). */
export interface ScramVerifier {
  readonly iterations: number
  readonly salt: Uint8Array
  readonly storedKey: Uint8Array
  readonly serverKey: Uint8Array
}

export interface ScramCredential extends ScramVerifier {
  /** `User:alice`, whose SASL user name is `alice`. */
  readonly principal: string
  readonly mechanism: ScramMechanism
  /** Log time in ms. A password change keeps it, and with it the user's connections. */
  readonly createdAt: number
}

/** A string that uniquely identifies a credential. */
export function credentialKey(principal: string, mechanism: ScramMechanism): string {
  return `${mechanism} ${principal}`
}
