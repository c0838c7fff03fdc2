// The entry point of a node of the demo's cluster: a broker and a log server on emulated disks.

import type { StartBrokerOptions } from '../../index.ts'
import { serveRequests } from './demo-process.ts'
import { emulateDisks } from './emulated-disks.ts'

export interface NodeRequest {
  readonly settings: StartBrokerOptions & { readonly logDirs: readonly string[] }
  readonly diskMegabytesPerSecond: number
}

serveRequests(async ({ settings, diskMegabytesPerSecond }: NodeRequest): Promise<string> => {
  emulateDisks(settings.logDirs, diskMegabytesPerSecond)
  const { startBroker } = await import('../../index.ts')
  const { createLogger } = await import('../../core/host/logger.ts')
  // The warnings about a killed node are expected, and would bury the demo's output.
  return (await startBroker({ ...settings, logger: createLogger('error') })).url
})
