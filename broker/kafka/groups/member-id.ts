// The unique part of the member ids that the coordinator issues.

import type { Random } from '../../../loglets/ports/ports.ts'

/** A random UUID (RFC 9562, 5.4), as in Kafka's member ids. */
export function randomMemberId(random: Random): string {
  return random.hex(15).replace(/^(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-')
}
