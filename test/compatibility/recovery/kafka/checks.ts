// What the Kafka clients of the recovery test share.

import type { ClientContext, RecoveryEvent } from '../types.ts'

/** False if the broker cannot tell the event from a crash. Kafka's clients, unlike the SDK, then cannot either. */
export function isKnownToBroker({ name }: RecoveryEvent): boolean {
  return name !== 'disk-rollback'
}

/** The committed values of a topic. */
export async function readValues({ inspector }: ClientContext, topic: string): Promise<string[]> {
  const values: string[] = []
  const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
  for await (const { value } of (await inspector()).read(topic, options)) values.push(String(value))
  return values
}
