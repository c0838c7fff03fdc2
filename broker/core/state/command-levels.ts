// The commands and fields that the previous release cannot read, with the feature level that they need.
//
// Only proposals are checked against these levels. Apply never uses them, so they do not affect replay.

import type { Command } from './commands.ts'
import { minimumLevel, safeDefaultsLevel } from './feature-level.ts'

/** The level that a broker needs to read the command. Applications state the levels of their own commands. */
export function levelOf(command: Command): number {
  const isNew = newFieldsOf(command).some(field => field !== undefined)
  return isNew ? safeDefaultsLevel : minimumLevel
}

function newFieldsOf(command: Command): readonly unknown[] {
  if (command.type === 'joinGroup') return [command.start]
  if (command.type === 'openShareGroup') return [command.subscription]
  if (command.type === 'finishRestore') return [command.jumps, command.isPartial]
  if (command.type === 'retain')
    return [command.chosen, ...command.partitions.map(([, , unfinishedFrom]) => unfinishedFrom)]
  if (command.type !== 'restoreState') return []
  const { groups = [], shares = [] } = command
  return [...groups.map(({ history }) => history), ...shares.map(({ subscribed }) => subscribed)]
}
