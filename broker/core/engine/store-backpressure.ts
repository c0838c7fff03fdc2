// Rejects proposals while the state store cannot keep up with the log.

import { LogloomError } from '../../../wire/errors.ts'
import type { Command } from '../state/commands.ts'
import type { Persister } from './persister.ts'
import { addsRecords } from './space/space-gate.ts'

/** The commands that are throttled while the state store is behind. */
const batchCommands: ReadonlySet<Command['type']> = new Set([
  'produce',
  'publish',
  'relocate',
  'restoreBatches',
  'indexBatches',
])
export const storeRetryAfterMs = 250

export function storeBackpressure(
  persister: Persister,
  command: Command,
): LogloomError | undefined {
  // Without heartbeats, another broker becomes the maintenance leader. Other changes wait in memory, up to a limit.
  const needsStore = addsRecords(command) || command.type === 'stamp'
  if (persister.stalled && (needsStore || persister.isBehind)) {
    const message = 'cannot write to the state store: the data disk is full or failing'
    return new LogloomError('STORAGE_FULL', message)
  }
  const isBulk = command.type === 'application' ? command.isBulk : batchCommands.has(command.type)
  if (!isBulk || !persister.isBehind) return undefined
  const message = 'the state store has fallen behind the log: the data disk is too slow'
  return new LogloomError('THROTTLED', message, { retryAfterMs: storeRetryAfterMs })
}
