// Tells the broker that the client of a restore or an import is still running, also while it has nothing to write.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Connection } from '../../../client/connection/connection.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { optUint } from '../../../wire/frames/fields.ts'
import { restoreRenewalMsDefault } from '../../core/config/erasure-times.ts'

const renewalsInFlightMax = 32

/** Renews the restores with the ids that `restores` returns, for as long as `work` runs. */
export async function whileRenewing<T>(
  connection: Pick<Connection, 'call'>,
  restores: () => readonly string[],
  work: () => Promise<T>,
): Promise<T> {
  const listing = await connection.call('describeRestore', {})
  const intervalMs = optUint(listing, 'renewalMs') ?? restoreRenewalMsDefault
  const stop = new AbortController()
  const { signal } = stop
  // The next renewal replaces a failed one, and `work` reports an error that lasts.
  const renew = async (restore: string): Promise<void> => {
    await connection.call('restoreState', { restore }, { signal }).catch(() => undefined)
  }
  const renewing = (async (): Promise<void> => {
    while (await sleep(intervalMs, true, { signal }).catch(() => false))
      await forEachConcurrentDrained(restores(), renewalsInFlightMax, renew)
  })()
  try {
    return await work()
  } finally {
    stop.abort()
    await renewing
  }
}
