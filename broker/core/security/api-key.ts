// An API key as the broker stores it: its owner and the hash of its secret, never the secret itself.

export interface ApiKey {
  /** 16 characters a-z0-9; not secret. */
  readonly id: string
  /** `User:alice` */
  readonly principal: string
  /** SHA-256 of the secret string, 32 bytes. */
  readonly hash: Uint8Array
  /** SCRAM verifiers for Kafka clients (scram.ts). Absent for keys created before SCRAM was supported. */
  readonly scram?: Uint8Array
  readonly description: string
  /** Log time in ms. */
  readonly createdAt: number
  /** Log time in ms after which the key is rejected; absent if it never expires. */
  readonly expiresAt?: number
}

/** How long an expired key stays listed, so that its owner can see why it is rejected. */
export const expiredKeyGraceMs = 24 * 3_600_000
