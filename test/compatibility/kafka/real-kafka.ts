// A single-node Kafka from the jars that setup.sh has fetched, for response comparisons and MirrorMaker.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { startKafka } from '../../../bench/kafka/kafka-server.ts'

export interface RealKafka {
  readonly bootstrap: string
  stop(): Promise<void>
}

export async function startRealKafka(
  tools: string,
  settings: Readonly<Record<string, string>> = {},
): Promise<RealKafka> {
  const folder = mkdtempSync(join(tmpdir(), 'real-kafka-'))
  const server = await startKafka(`${tools}/server/*`, folder, settings)
  return {
    bootstrap: server.bootstrap,
    stop: async () => {
      await server.stop()
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
