// Explains to a lock's waiter why it waits, if the holder seems to have crashed. Ordinary contention is not reported.
//
// The lock is not released early: the holder's function, or work that it has started, may still be running.

import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../../service/application-context.ts'
import type { Caller } from '../../../service/caller.ts'
import { LeaseHolders } from '../../leases/lease-holders.ts'
import { tableState } from '../state/table-machine.ts'

const checkMs = 1000

/** Calls `warn` at most once. @returns a function that stops the checks */
export function watchLockHolder(
  { broker, timers }: Pick<ApplicationContext, 'broker' | 'timers'>,
  topic: TopicState,
  key: Uint8Array,
  waiter: Caller,
  warn: (message: string) => void,
): () => void {
  const check = (): void => {
    const { lease, revision } = broker.machineOf(tableState).head(topic.id, key) ?? {}
    const holder =
      lease === undefined
        ? undefined
        : LeaseHolders.of(broker).findUnresponsive(lease, waiter.principal)
    if (holder === undefined) {
      cancel = timers.after(checkMs, check)
      return
    }
    const { client = 'another client', isDisconnected, leftMs, ttlMs } = holder
    warn(
      `lock ${JSON.stringify(Buffer.from(key).toString())} in ${topic.name} is held by ${client} with fencing token ` +
        `${revision}, which has ${isDisconnected ? 'disconnected' : 'missed a renewal'} but may still be running. ` +
        `Waiting about ${Math.max(1, Math.ceil(leftMs / 1000))} s for its lease to expire. To avoid this wait, call ` +
        `client.close() on SIGTERM and SIGINT, or lower ttlMs (${ttlMs})`,
    )
  }
  let cancel = timers.after(checkMs, check)
  return () => cancel()
}
