// What the Kafka clients of the recovery test share.

import type { ClientContext, RecoveryEvent } from '../types.ts'

/** False if the broker cannot tell the event from a lossless one. Kafka's clients then cannot either. */
export function isKnownToBroker({ name }: RecoveryEvent): boolean {
  return name !== 'disk-rollback' && name !== 'forced-primary'
}

/** The committed values of a topic. */
export async function readValues({ inspector }: ClientContext, topic: string): Promise<string[]> {
  const values: string[] = []
  const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
  for await (const { value } of (await inspector()).read(topic, options)) values.push(String(value))
  return values
}
