// The topics that a transaction has created and dropped, until it commits. The log has no atomic DDL, so the steps that
// cannot be undone come after the one that can meet a conflict:
//
//   create new topics → commit the writes → drop, create and fill those that are replaced → drop the others

import { isProtected, protectionMessage } from '../../../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import type { TopicDescription } from '../../../../../wire/responses/topics.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { afterPartialWrite, sqlError } from '../errors.ts'
import type { Relation } from '../messages.ts'
import type { Requester } from '../read/requester.ts'
import type { Committer } from './committer.ts'

interface Creation {
  /** Gets its id and its number of partitions once it exists. */
  readonly relation: Relation
  readonly ifNotExists: boolean
}

/** How a transaction commits its writes between the steps. */
export interface PendingWrites {
  /** The names of the relations that it writes. */
  readonly names: readonly string[]
  /** Commits the writes to the replacements, or to all other relations. @returns false if there are none */
  commit(isToReplacements: boolean, signal: AbortSignal | undefined): Promise<boolean>
}

const sqlDdlTablesMax = 1000

export class PendingDdl {
  readonly creations: Map<string, Creation>
  readonly drops: Map<string, Relation>

  constructor(copied?: PendingDdl) {
    this.creations = new Map(copied?.creations)
    this.drops = new Map(copied?.drops)
  }

  get isEmpty(): boolean {
    return this.creations.size === 0 && this.drops.size === 0
  }

  /** The dropped relation whose name a new one takes, if any. */
  replacedBy(name: string): Relation | undefined {
    return this.drops.values().find(each => each.name.toLowerCase() === name.toLowerCase())
  }

  /** @throws LIMIT_EXCEEDED unless it can hold this many further creations or drops */
  requireCapacity(count: number): void {
    if (this.creations.size + this.drops.size + count <= sqlDdlTablesMax) return
    const message = `a transaction can create and drop ${sqlDdlTablesMax} tables (sqlDdlTablesMax)`
    const hint = 'use several transactions'
    throw new LogloomError('LIMIT_EXCEEDED', message, { limit: sqlDdlTablesMax }, { hint })
  }

  /** @throws CONFLICT if the transaction should run again. An error says what has taken effect, if anything has. */
  async apply(
    { committer, request }: { committer: Committer; request: Requester },
    writes: PendingWrites | undefined,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { succeeded } = committer
    const creations = [...this.creations.values()]
    const replacements = creations.filter(({ relation }) => this.replacedBy(relation.name))
    const isWritten = ({ name }: Relation): boolean => writes?.names.includes(name) === true
    for (const { relation } of replacements) {
      requirePermission(this.replacedBy(relation.name), 'create')
      if (isWritten(relation)) requirePermission(this.replacedBy(relation.name), 'write')
    }
    const remaining = new Set<Relation>()
    for (const each of this.drops.values())
      if (await isDroppable(request, each, signal)) remaining.add(each)
    const effects: string[] = []
    /** Once a step cannot be undone, a cancellation comes too late. */
    const signalNow = () => (effects.length > 0 ? undefined : signal)
    /** Those that can still be undone. */
    const created: string[] = []
    const create = (creation: Creation): Promise<boolean> =>
      sendCreate(committer, creation, isWritten(creation.relation), signalNow())
    const drop = async (relation: Relation): Promise<void> => {
      if (!remaining.delete(relation)) return
      await sendDrop(committer, relation.name, signalNow())
      effects.push(`${relation.name} was dropped`)
    }
    try {
      for (const each of creations)
        if (!replacements.includes(each) && (await create(each))) created.push(each.relation.name)
      if (await writes?.commit(false, signal)) {
        effects.push(...created.splice(0).map(name => `${name} was created`))
        effects.push(
          `the writes${replacements.length > 0 ? ' to other tables' : ''} were committed`,
        )
      }
      for (const each of replacements) {
        await drop(this.replacedBy(each.relation.name) as Relation)
        await create(each)
        effects.push(`${each.relation.name} was created`)
      }
      await writes?.commit(true, undefined)
      for (const relation of remaining) await drop(relation)
    } catch (error) {
      const isUnknown = error instanceof LogloomError && error.code === 'OUTCOME_UNKNOWN'
      for (const name of created)
        if (isUnknown || !(await undoCreate(committer, request, name)))
          effects.push(`${name} was created`)
      if (effects.length === 0) committer.succeeded = succeeded
      if (effects.length === 0 || !(error instanceof LogloomError)) throw error
      throw afterPartialWrite(error, effects.join(', '), 'run only the steps that are missing')
    }
  }
}

export function protectedError({ name }: Relation): LogloomError {
  return new LogloomError('TOPIC_PROTECTED', protectionMessage(name), { topic: name })
}

/**
 * Other clients may have changed it since the `DROP`.
 * @returns false if it is gone
 * @throws CONFLICT if another topic has taken its name, TOPIC_PROTECTED
 */
async function isDroppable(
  request: Requester,
  relation: Relation,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { name, topicId } = relation
  try {
    const response = await request('describeTopic', { topic: name, brief: true }, signal)
    const current = response as unknown as TopicDescription
    if (current.topicId !== topicId) throw createdConcurrently(name)
    if (isProtected(current)) throw protectedError(relation)
    return true
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC') return false
    throw error
  }
}

function createdConcurrently(name: string): LogloomError {
  const hint = 'nothing was written: run the transaction again'
  return new LogloomError('CONFLICT', `${name} was created concurrently`, { table: name }, { hint })
}

function requirePermission(relation: Relation | undefined, operation: 'create' | 'write'): void {
  if (relation?.denied?.includes(operation) !== true) return
  const message = `the transaction needs the ${operation} permission on topic ${relation.name}`
  throw new LogloomError('AUTHORIZATION_FAILED', message, { topic: relation.name, operation })
}

export const alreadyExists = (name: string): LogloomError =>
  sqlError(
    'duplicateTable',
    `${name} already exists`,
    `use another name or IF NOT EXISTS; to declare its columns, change its topic setting ${sqlColumnsKey}`,
  )

/** @returns false if another client has created it first, and the transaction may ignore that */
async function sendCreate(
  committer: Committer,
  { relation, ifNotExists }: Creation,
  isWritten: boolean,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const { name, isTable, definition } = relation
  const config = definition === undefined ? {} : { [sqlColumnsKey]: definition }
  // Rows must not disappear with the broker's default retention.
  const kept = { ...config, 'retention.ms': '-1', 'retention.bytes': '-1' }
  try {
    const { topicId, partitions = 1 } = await (isTable
      ? committer.send('createTable', { table: name, config }, signal)
      : committer.send('createTopic', { topic: name, config: kept }, signal))
    Object.assign(relation, { topicId, partitions })
    return true
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    if (!/^(TOPIC_EXISTS|NOT_A_TABLE)$/.test(error.code)) throw error
    if (!ifNotExists) throw alreadyExists(name)
    if (!isWritten) return false
    throw createdConcurrently(name)
  }
}

/** A topic that is already gone is no error. */
export async function sendDrop(
  committer: Committer,
  topic: string,
  signal?: AbortSignal,
): Promise<void> {
  await committer.send('deleteTopic', { topic }, signal).catch((error: unknown) => {
    if (!(error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC')) throw error
  })
}

/** @returns false if it stays, because another client has written to it or it cannot be deleted */
async function undoCreate(committer: Committer, request: Requester, topic: string) {
  try {
    const { offsets } = await request('listOffsets', { topic, at: 'end' })
    if ((offsets as { offset: number }[]).some(({ offset }) => offset > 0)) return false
    await sendDrop(committer, topic)
    return true
  } catch (error) {
    if (error instanceof LogloomError) return false
    throw error
  }
}
