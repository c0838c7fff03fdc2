// The stored states from which a replay of the past can start. The window's restore points are kept for that. The
// others are there by chance: the start of an untrimmed log, and the checkpoints of the last trims.

import { StoreLoader } from '../../state/checkpoint.ts'
import { decodeOps } from '../../state/store/op-codec.ts'
import type { StateStore } from '../../state/store/store.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import type { Checkpointer } from '../checkpoints/checkpointer.ts'
import { type PastLog, unavailable } from './past-log.ts'
import { loadParts } from './point-parts.ts'

export interface PastBase {
  readonly position: number
  /** Not before the time of the state. Undefined if only the state itself can tell. */
  readonly time?: number
  /** Fills an empty store. @throws HISTORY_UNAVAILABLE */
  load(store: StateStore, signal: AbortSignal): Promise<void>
}

/** The bases that the log still continues, newest first. */
export async function findBases(
  log: PastLog,
  points: readonly DatedPoint[],
  checkpointer?: Pick<Checkpointer, 'positions' | 'load'>,
): Promise<readonly PastBase[]> {
  const inLog = points.map(
    (point): PastBase => ({
      position: point.position,
      time: point.time,
      load: (store, signal) => loadParts(log, point, store, signal),
    }),
  )
  const onDisk = ((await checkpointer?.positions()) ?? []).map(
    (position): PastBase => ({
      position,
      async load(store, signal) {
        if (!(await checkpointer?.load(position, store, signal))) throw replaced(position)
      },
    }),
  )
  const onBackend = log.checkpoints.kept.map(
    (record): PastBase => ({
      position: record.applied,
      async load(store, signal) {
        const loader = new StoreLoader(store, signal)
        await log.checkpoints.read(record, async reader => {
          for (const file of reader.files) {
            await reader.read([file], async (_, content) => {
              const ops = decodeOps(content)
              if (ops === undefined) throw replaced(record.applied)
              await loader.addAll(ops)
            })
          }
        })
        await loader.finish()
      },
    }),
  )
  const empty: PastBase = { position: 0, time: 0, load: async () => {} }
  return [...onDisk, ...inLog, ...onBackend, empty]
    .filter(({ position }) => position >= log.trimPoint)
    .sort((a, b) => b.position - a.position)
}

function replaced(position: number): Error {
  return unavailable(`the checkpoint at position ${position} is corrupt or has been replaced`)
}
