// Browsers lack `crypto.randomUUID` over plain http, but they do have `crypto.getRandomValues`.

import { uuidText } from '../../wire/bytes/uuid-text.ts'

/** A random UUID (RFC 9562, version 4). */
export function randomId(): string {
  const bytes = globalThis.crypto.getRandomValues(new Uint8Array(16))
  // Version and variant.
  bytes[6] = ((bytes[6] as number) & 0x0f) | 0x40
  bytes[8] = ((bytes[8] as number) & 0x3f) | 0x80
  return uuidText(bytes)
}
