// Keeps a fenced process from writing to an object store, also in work that it had begun before (cluster/fence.ts).

import { type BlockStore, StoreError } from '../../../loglets/block/block-store.ts'
import { isDeletionMarker } from '../../../loglets/block/removal.ts'
import type { StorePolicy } from './backend.ts'

/** Deletions check the metastore first. Other writes are rejected once the fence is known. */
export function withFence<T extends BlockStore>(store: T, policy: StorePolicy): T {
  const authorize = async (isDeletion: boolean): Promise<void> => {
    const fence = policy.fence?.()
    try {
      fence?.signal.throwIfAborted()
      if (isDeletion) await fence?.check()
    } catch (error) {
      const reason = fence?.signal.aborted === true ? 'denied' : 'unreachable'
      throw new StoreError(reason, 'refused', (error as Error).message, error)
    }
  }
  const writes: Pick<BlockStore, 'create' | 'remove'> = {
    create: (key, bytes, signal) =>
      authorize(isDeletionMarker(key)).then(() => store.create(key, bytes, signal)),
    remove: keys => authorize(true).then(() => store.remove(keys)),
  }
  return { ...store, ...writes }
}
