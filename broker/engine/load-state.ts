// Loads a broker's initial state (architecture.md 5.2) from its state store. If the store ends before the log begins,
// the state comes from a checkpoint, downloaded from another node if necessary.

import { LogloomError } from '../../wire/errors.ts'
import { hasCheckpoint, restoreCheckpoint } from '../state/checkpoint.ts'
import { checkpointName } from '../state/checkpoints/files.ts'
import { baseOf, defaultCheckpointSizes } from '../state/checkpoints/incremental.ts'
import { readManifest } from '../state/checkpoints/manifest.ts'
import { allKeys, metaKey } from '../state/keys.ts'
import { StateMachine } from '../state/state-machine.ts'
import type { EngineOptions } from './broker-options.ts'

/** Fills an empty store from the newest checkpoint, so that the whole log need not be replayed. */
export async function restoreEmptyStore(options: EngineOptions): Promise<void> {
  const { store, logger } = options
  if (store.get(metaKey) !== undefined) return
  const applied = await restore(options)
  if (applied !== undefined) logger?.info({ applied }, 'state rebuilt from a checkpoint')
  // An interrupted restore may have left rows behind, and its checkpoint may be gone.
  else if (store.range({ ...allKeys, limit: 1 }).length > 0) await store.clear()
}

/** Loads the state for a log that begins at `start`. @throws STATE_BEHIND if no checkpoint is recent enough */
export async function loadState(options: EngineOptions, start: number): Promise<StateMachine> {
  const { store, disk, checkpointsDir, checkpoints, logger } = options
  const machine = new StateMachine(store)
  if (machine.applied >= start) return machine
  if (checkpoints !== undefined && !(await hasCheckpoint(disk, checkpointsDir, start)))
    await checkpoints.fetch(start)
  const applied = (await restore(options)) ?? 0
  if (applied < start)
    throw new LogloomError(
      'STATE_BEHIND',
      `the log begins at position ${start}, but the newest checkpoint on the reachable nodes ends at ${applied}: ` +
        'start more nodes',
      { applied, start },
    )
  logger?.info({ applied, start }, 'state loaded from a checkpoint')
  return new StateMachine(store)
}

/** Restores the newest valid checkpoint, and makes it the base of the next one. @returns its position */
async function restore(options: EngineOptions): Promise<number | undefined> {
  const { store, disk, checkpointsDir, checkpointSizes = defaultCheckpointSizes } = options
  const applied = await restoreCheckpoint(disk, checkpointsDir, store)
  if (applied === undefined) return undefined
  const manifest = await readManifest(disk, `${checkpointsDir}/${checkpointName(applied)}`)
  if (manifest !== undefined) store.rebase(baseOf(manifest, checkpointSizes))
  return applied
}
