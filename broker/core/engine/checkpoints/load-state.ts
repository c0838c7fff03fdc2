// Loads a broker's initial state (architecture.md 5.2) from its state store. If the store ends before the log begins,
// or a long replay can be saved, the state comes from a checkpoint: on this disk, the storage backend or another node.

import { resumePosition } from '../../../../loglets/chain.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { restoreCheckpoint } from '../../state/checkpoint.ts'
import { checkpointName, checkpointsIn } from '../../state/checkpoints/files.ts'
import { baseOf, defaultCheckpointSizes } from '../../state/checkpoints/incremental.ts'
import { readManifest } from '../../state/checkpoints/manifest.ts'
import { StateMachine } from '../../state/state-machine.ts'
import { allKeys, metaKey } from '../../state/store/keys.ts'
import type { StateStore } from '../../state/store/store.ts'
import { unpackTrusted } from '../../state/trusted-frame.ts'
import type { EngineOptions } from '../broker-options.ts'
import { downloadCheckpoint } from './download-checkpoint.ts'
import { type Progress, progressOf, replayCost, replayCostMin } from './replay-cost.ts'

/** The cost of loading one row, in the unit of {@link replayCost}. */
const rowCost = 1024
/** Another node has to write a checkpoint first, which an ordinary restart should not cause. */
const stalePeerCostMin = 64 << 20

/** The position of the newest state on this disk; 0 if there is none. */
export async function localStatePosition(
  store: StateStore | undefined,
  { disk, checkpointsDir }: Pick<EngineOptions, 'disk' | 'checkpointsDir'>,
): Promise<number> {
  const meta = store?.get(metaKey)
  if (meta !== undefined) return unpackTrusted(meta).applied as number
  return Math.max(0, ...(await checkpointsIn(disk, checkpointsDir)))
}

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
  const { log, store, disk, checkpointsDir, checkpoints, applications } = options
  let machine = new StateMachine(store, applications, options.caches)
  const load = async (source: string): Promise<void> => {
    const applied = await restore(options)
    if (applied === undefined) return
    options.logger?.info({ applied, start, source }, 'state loaded from a checkpoint')
    machine = new StateMachine(store, applications, options.caches)
  }
  const isBehind = (): boolean => machine.applied < start
  // Replacing the state has a cost too.
  const isFarBehind = (other: Progress | undefined, costMin: number): boolean =>
    other !== undefined &&
    replayCost(progressOf(machine), other) > costMin + store.rowCount() * rowCost

  const local = isBehind() ? await checkpointsIn(disk, checkpointsDir) : []
  if (local.some(applied => applied >= start)) await load('disk')

  let backendError: Error | undefined
  // The trim that overtook this state may rely on checkpoints that the cached chain does not have yet.
  if (isBehind())
    await log.refresh().catch(({ code, message }: NodeJS.ErrnoException) => {
      options.logger?.warn({ code, error: message }, 'cannot look for newer checkpoints')
    })
  const stored = log.checkpoints.kept.at(-1)
  if (isBehind() || machine.applied === 0 || isFarBehind(stored, replayCostMin)) {
    // Failures are logged. Another node or the log itself may do instead.
    const past = Math.max(start, machine.applied + 1)
    const found = await downloadCheckpoint(options, past).catch((error: Error) => {
      backendError = error
    })
    if (found !== undefined) await load('backend')
  }

  const peer = await checkpoints?.progress?.()
  const peerCostMin = machine.applied === 0 ? replayCostMin : stalePeerCostMin
  const written =
    peer !== undefined && peer.applied >= start && isFarBehind(peer, peerCostMin)
      ? await checkpoints?.ahead(peer.applied)
      : undefined
  const past = written ?? (isBehind() ? start : undefined)
  if (past !== undefined && (await checkpoints?.fetch(past)) !== undefined) await load('node')

  const { applied } = machine
  if (!isBehind()) {
    const needed = resumePosition(log.chain, applied)
    return needed > applied ? loadState(options, needed) : machine
  }
  const remedy =
    backendError === undefined
      ? 'start more nodes'
      : `restore the checkpoints on ${stored?.spec}, which cannot be read (${backendError.message})`
  throw new LogloomError(
    'STATE_BEHIND',
    `the log begins at position ${start}, but the newest state on the reachable nodes ends at ${applied}: ${remedy}`,
    { applied, start },
    backendError && { cause: backendError },
  )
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
