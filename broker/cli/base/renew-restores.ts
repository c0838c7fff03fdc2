// Tells the broker that the client of a restore or an import is still running, also while it has nothing to write.

import { setTimeout as sleep } from 'node:timers/promises'
import { asLogloomError, isTransient } from '../../../client/base/failures.ts'
import type { Connection } from '../../../client/connection/connection.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { optUint } from '../../../wire/frames/fields.ts'
import { restoreRenewalMsDefault } from '../../core/config/erasure-times.ts'

const renewalsInFlightMax = 32

/** Renews the restores that `restores` returns, for as long as `work` runs. `warn` gets each kind of error once. */
export async function whileRenewing<T>(
  connection: Pick<Connection, 'call'>,
  restores: () => readonly string[],
  work: () => Promise<T>,
  warn: (warning: string) => void = () => {},
): Promise<T> {
  const listing = await connection.call('describeRestore', {})
  const intervalMs = optUint(listing, 'renewalMs') ?? restoreRenewalMsDefault
  const stop = new AbortController()
  const { signal } = stop
  const reported = new Set<string>()
  const renew = async (restore: string): Promise<void> => {
    try {
      await connection.call('restoreState', { restore }, { signal })
    } catch (error) {
      // The next renewal replaces one that has met an outage.
      if (signal.aborted || isTransient(error)) return
      const { code, message } = asLogloomError(error)
      if (!reported.has(code))
        warn(`could not renew the restore, so the broker may drop it: ${message}`)
      reported.add(code)
    }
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
