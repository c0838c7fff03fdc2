// What the Kafka clients of the recovery test share.

import type { ClientContext } from '../types.ts'

/** The committed values of a topic. */
export async function readValues({ inspector }: ClientContext, topic: string): Promise<string[]> {
  const values: string[] = []
  const options = { from: 'beginning', until: 'end', onLost: 'skip' } as const
  for await (const { value } of (await inspector()).read(topic, options)) values.push(String(value))
  return values
}
