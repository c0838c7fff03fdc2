// When a checkpoint is due on a storage backend, and how it gets there: for the log itself, and for its mirror.

import type { CheckpointRecord } from '../../../../loglets/checkpoint-record.ts'
import { lsn } from '../../../../loglets/contract.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import type { NewCheckpoint } from '../../../../loglets/virtual-log/checkpoint-store.ts'
import { defaultCheckpointSizes, uploadBytesMin } from '../../state/checkpoints/incremental.ts'
import { sizeOf } from '../../state/checkpoints/manifest.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { BrokerOptions, BrokerSettings } from '../broker-options.ts'
import type { Checkpointer } from './checkpointer.ts'
import type { Progress } from './replay-cost.ts'

export interface UploadOptions extends Pick<BrokerOptions, 'clock' | 'checkpointSizes'> {
  readonly settings: Pick<BrokerSettings, 'reclaimBytesMin'>
  readonly machine: StateMachine
  readonly checkpointer: Checkpointer
}

/** A checkpoint is stored after this much log, which bounds the replay at full load. */
const intervalBytesMax = 256 << 20
/** The log between two checkpoints is at least this multiple of `reclaimBytesMin`, and of the smallest upload. */
const intervalFactor = 4
/** Under light load, a checkpoint is stored after both of these. */
const intervalEntries = 1000
const intervalMs = 60_000

/** The age of the newest checkpoint. A clock that has jumped back must not suspend the uploads. */
export function checkpointAgeMs(clock: Clock, kept: readonly CheckpointRecord[]): number {
  return Math.abs(clock.wall() - (kept.at(-1)?.createdAt ?? 0))
}

/** Whether the log up to `state` is long enough for another checkpoint after `kept`. */
export function isUploadDue(
  { clock, settings, checkpointSizes = defaultCheckpointSizes }: UploadOptions,
  kept: readonly CheckpointRecord[],
  state: Progress,
): boolean {
  const { applied = 0, logBytes = 0, bytes = 0 } = kept.at(-1) ?? {}
  const intervalBytes = Math.max(
    Math.min(intervalBytesMax, intervalFactor * settings.reclaimBytesMin),
    intervalFactor * uploadBytesMin(bytes, checkpointSizes),
  )
  return (
    state.logBytes - logBytes > intervalBytes ||
    (state.applied - applied >= intervalEntries && checkpointAgeMs(clock, kept) >= intervalMs)
  )
}

/** Writes a checkpoint for `store`. @returns its position, unless `store` returns false */
export function uploadCheckpoint(
  { machine, checkpointer, checkpointSizes = defaultCheckpointSizes }: UploadOptions,
  spec: string,
  store: (checkpoint: NewCheckpoint) => Promise<boolean>,
): Promise<number | undefined> {
  return checkpointer.writeAndUse(async ({ manifest, encoded, readFile }) => {
    const { applied, files } = manifest
    const isStored = await store({
      applied: lsn(applied),
      logBytes: machine.meter.estimateBelow(applied),
      spec,
      manifest: encoded,
      files: files.map(({ name }) => name),
      readFile,
      // Small checkpoints share nothing, so that one corrupt object cannot affect both.
      isIncremental: sizeOf(files) > checkpointSizes.sweepBytesMin,
    })
    return isStored ? applied : undefined
  })
}
