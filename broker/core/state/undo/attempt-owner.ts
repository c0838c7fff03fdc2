// Rejects the commands of a restore's earlier attempt. A leader that has paused or was cut off may still propose them,
// and they would interleave with those of its successor (docs/internals/design/restore.md). Runs inside apply.

import type { ParsedCommand } from '../commands.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { RestoreOperation, RestoreOperations } from './operations.ts'

export interface OwnerDependencies {
  readonly topics: TopicRegistry
  readonly operations: RestoreOperations
}

export function checkAttemptOwner(
  { operations, topics }: OwnerDependencies,
  command: ParsedCommand,
  session: number,
): Rejection | undefined {
  const operation = operations.running[0]
  if (operation?.session === undefined || operation.session === session) return undefined
  if (!isOfAttempt(operation, command, topics)) return undefined
  const message = `another attempt has taken restore ${operation.id} over`
  return rejectedUnstored('PRODUCER_FENCED', message, { restore: operation.id })
}

function isOfAttempt(
  { id, key }: RestoreOperation,
  command: ParsedCommand,
  topics: TopicRegistry,
): boolean {
  if (command.type === 'updateRestore') return command.id === id && command.claims !== true
  if (command.type === 'endRestore') return command.id === id && command.outcome !== 'cancelled'
  if (command.type === 'indexBatches' || command.type === 'revealTopics') return command.id === id
  if (command.type === 'restoreTopic' || command.type === 'restoreState')
    return command.restore.startsWith(key)
  if (command.type !== 'restoreBatches') return false
  return topics.byId.get(command.topicId)?.restore?.id.startsWith(key) === true
}
