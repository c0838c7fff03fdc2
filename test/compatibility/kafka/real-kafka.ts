// A single-node Kafka from the jars that setup.sh has fetched, for response comparisons and MirrorMaker.

import { startKafka } from '../../harness/kafka.ts'
import { createDirectory, removeDirectorySync } from '../../support/temp-directory.ts'

export interface RealKafka {
  readonly bootstrap: string
  stop(): Promise<void>
}

export async function startRealKafka(
  tools: string,
  settings: Readonly<Record<string, string>> = {},
): Promise<RealKafka> {
  const folder = createDirectory()
  const server = await startKafka(`${tools}/server/*`, folder, settings)
  return {
    bootstrap: server.bootstrap,
    stop: async () => {
      await server.stop()
      removeDirectorySync(folder)
    },
  }
}
