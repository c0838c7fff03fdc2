// Which entries rebalance their consumer groups once, after all of their commands (`EntryHeader.together`).

import type { Command, CommandType } from '../commands.ts'

/** Commands after which consumer groups may need a rebalance. */
const rebalanceCommands: ReadonlySet<CommandType> = new Set([
  'joinGroup',
  'leaveGroup',
  'sweepGroups',
  'createTopic',
  'deleteTopic',
  'addPartitions',
  'finishRestore',
  'dropRestore',
])

export function defersRebalances(commands: readonly Command[]): boolean {
  return commands.some(({ type }) => rebalanceCommands.has(type))
}
