// Real records for the console's tests and screenshots: US domestic flights, keyed by their origin.

import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'
import type { Client } from '../../../client/index.ts'
import { flightsPath } from '../../support/broker-process.ts'

export async function produceFlights(client: Client, topic: string, count: number): Promise<void> {
  const producer = client.producer()
  for (const value of gunzipSync(readFileSync(flightsPath)).toString().split('\n', count))
    producer.enqueue(topic, { key: (JSON.parse(value) as { origin: string }).origin, value })
  await producer.close()
}
