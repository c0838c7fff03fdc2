// Stores a checkpoint in the log, and loads it again. Its data files are cut into parts, which are commands without
// an effect. So each loglet, replica and mirror keeps a restore point as it keeps the records.

import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { StoreLoader } from '../../state/checkpoint.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { decodeOps } from '../../state/store/op-codec.ts'
import type { StateStore } from '../../state/store/store.ts'
import type { RestorePoint, UndoCommand } from '../../state/undo/commands.ts'
import type { PinnedCheckpoint } from '../checkpoints/checkpointer.ts'
import { type PastLog, readPast, unavailable } from './past-log.ts'

export interface PartWriter {
  readonly id: string
  readonly partBytes: number
  readonly propose: (command: Command) => Promise<Decision>
}

type Part = UndoCommand & { readonly type: 'restorePointPart' }

/** One part is in flight at a time, so that producers wait for at most one, and the log has them in order. */
export async function writeParts(
  { manifest, readFile }: PinnedCheckpoint,
  { id, partBytes, propose }: PartWriter,
): Promise<Omit<RestorePoint, 'floor' | 'unused'>> {
  const { applied: position } = manifest
  let [parts, total, end] = [0, 0, position]
  for (const { name } of manifest.files) {
    const content = await readFile(name)
    total += content.length
    for (let at = 0; at < content.length; at += partBytes) {
      const bytes = content.subarray(at, at + partBytes)
      const endsFile = at + partBytes >= content.length
      const decision = await propose({
        type: 'restorePointPart',
        id,
        index: parts++,
        endsFile,
        bytes,
      })
      if (!decision.ok) throw new LogloomError(decision.code, decision.message)
      end = decision.lsn + 1
    }
  }
  return { id, position, stored: [position, end], parts, bytes: total }
}

/** Fills an empty store with the point's state. @throws HISTORY_UNAVAILABLE */
export async function loadParts(
  log: PastLog,
  point: RestorePoint,
  store: StateStore,
  signal: AbortSignal,
): Promise<void> {
  const loader = new StoreLoader(store, signal)
  let pieces: Uint8Array[] = []
  let next = 0
  for await (const item of readPast(log, ...point.stored, signal)) {
    for (const { command } of item.kind === 'entry' ? item.entry.commands : []) {
      // A retried entry is in the log twice.
      if (!isPartOf(command, point) || command.index !== next) continue
      next++
      pieces.push(command.bytes)
      if (!command.endsFile) continue
      await loader.addAll(decodeOps(joinBytes(pieces)) ?? incomplete(point))
      pieces = []
    }
  }
  if (next < point.parts) incomplete(point)
  await loader.finish()
}

function isPartOf(command: { readonly type: string }, { id }: RestorePoint): command is Part {
  return command.type === 'restorePointPart' && (command as Part).id === id
}

function incomplete({ position }: RestorePoint): never {
  throw unavailable(`the log has lost a part of the restore point at position ${position}`)
}
