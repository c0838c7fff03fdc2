// Reads from a log whose cached chain may be stale: another broker may have trimmed or moved an unavailable segment.

import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { isUnavailable } from '../healer.ts'

/** Runs `read`, and retries once if the log was unavailable and the chain has changed. @throws the last error */
export async function readWithRefresh<T>(log: VirtualLog, read: () => Promise<T>): Promise<T> {
  const { version } = log.chain
  try {
    return await read()
  } catch (error) {
    if (!isUnavailable(error)) throw error
    await log.refresh().catch(() => {})
    if (log.chain.version === version) throw error
    return read()
  }
}
