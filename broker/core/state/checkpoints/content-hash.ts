// The hash that names data files and identifies manifests: the first 128 bits of SHA-256. It is deterministic, so the
// simulation uses it too.

import { createHash } from 'node:crypto'

export const contentHashDigits = 32

export class ContentHash {
  private readonly hash = createHash('sha256')

  update(bytes: Uint8Array): this {
    this.hash.update(bytes)
    return this
  }

  /** In hexadecimal. Call it only once. */
  digest(): string {
    return this.hash.digest('hex').slice(0, contentHashDigits)
  }
}
