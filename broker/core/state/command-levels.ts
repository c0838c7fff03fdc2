// The commands and fields that the previous release cannot read, with the feature level that they need.
//
// Only proposals are checked against these levels. Apply never uses them, so they do not affect replay.

import type { Command } from './commands.ts'
import {
  groupStatusLevel,
  minimumLevel,
  safeDefaultsLevel,
  switchVerdictsLevel,
  undoInPlaceLevel,
} from './feature-level.ts'

const operationCommands: ReadonlySet<Command['type']> = new Set([
  'startRestore',
  'updateRestore',
  'indexBatches',
  'revealTopics',
  'endRestore',
  'forgetRestores',
  'reserveTrim',
])

const groupStatusCommands: ReadonlySet<Command['type']> = new Set([
  'markLeftTopics',
  'sweepGroupStatus',
  'deleteGroupTopics',
  'recordGroupStarts',
  'recordGroupError',
])

/** The level that a broker needs to read the command. Applications state the levels of their own commands. */
export function levelOf(command: Command): number {
  if (groupStatusCommands.has(command.type)) return groupStatusLevel
  if (command.type === 'recordSwitch') return switchVerdictsLevel
  if (isForUndoInPlace(command)) return undoInPlaceLevel
  const isNew = newFieldsOf(command).some(field => field !== undefined)
  return isNew ? safeDefaultsLevel : minimumLevel
}

function isForUndoInPlace(command: Command): boolean {
  if (command.type === 'addRestorePoint') return command.epoch !== undefined
  if (command.type === 'setWindow' && (command.isCapped ?? command.expectedFrom)) return true
  if (command.type === 'dropRestore') return command.idleMs !== undefined
  if (command.type === 'restoreTopic') return command.operation !== undefined
  return operationCommands.has(command.type) || command.event?.request !== undefined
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
