// The SDK's counterpart of the Java client's `saturate` command: one JSON command per line, each with a one-line
// response. Usage: node sdk-producer.js URL

import { createInterface } from 'node:readline'
import { setImmediate } from 'node:timers/promises'
import { connect } from '../../client/index.ts'
import { valueOf } from '../peers/peer-client.ts'
import type { JavaCommands } from '../workloads/java-client.ts'

/** Records between two yields to the event loop. */
const burstRecords = 100
const maxInflightBytes = 32 << 20

const client = await connect(process.argv[2] ?? '')
for await (const line of createInterface({ input: process.stdin }))
  process.stdout.write(`${JSON.stringify(await saturate(JSON.parse(line)))}\n`)
await client.close()

async function saturate(
  command: JavaCommands['saturate'],
): Promise<{ readonly records: number; readonly recordsPerSecond: number }> {
  const { topic, bytes, seconds, step, batchBytes } = command
  let failure: Error | undefined
  const producer = client.producer({
    maxInflightBytes,
    ...(batchBytes === undefined ? {} : { batchSize: batchBytes }),
    onRejected: error => {
      failure ??= error
    },
  })
  const value = valueOf(bytes)
  // Fetches the metadata and a producer id.
  await producer.send(topic, { value })
  const startedAt = performance.now()
  const elapsed = (): number => (performance.now() - startedAt) / 1000
  let records = 0
  while (elapsed() < seconds) {
    for (let i = 0; i < (step ?? burstRecords); i++, records++) {
      if (producer.inflightBytes >= maxInflightBytes) await producer.ready()
      producer.enqueue(topic, { key: `acct-${Math.floor(Math.random() * 1e6)}`, value })
    }
    if (step === undefined) await setImmediate()
    else await producer.flush()
  }
  await producer.flush()
  const recordsPerSecond = records / elapsed()
  await producer.close()
  if (failure !== undefined) throw failure
  return { records, recordsPerSecond }
}
