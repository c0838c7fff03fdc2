// The topics that a query has created and dropped, until it has succeeded. The log has no atomic DDL, so the steps that
// cannot be undone come last:
//
//   create new topics → drop and create those that are replaced → commit the writes → drop the others

import { LogloomError } from '../../../../../wire/errors.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { sqlError } from '../errors.ts'
import type { Relation } from '../messages.ts'
import type { Requester } from '../read/requester.ts'
import type { Committer } from './committer.ts'

interface Creation {
  /** Gets its id and its number of partitions once it exists. */
  readonly relation: Relation
  readonly ifNotExists: boolean
}

export class PendingDdl {
  readonly creations = new Map<string, Creation>()
  readonly drops = new Map<string, Relation>()

  get isEmpty(): boolean {
    return this.creations.size === 0 && this.drops.size === 0
  }

  /**
   * @param written the relations that have uncommitted writes
   * @param commit commits them, unless the transaction stays open
   * @throws CONFLICT if the query should run again. An error says what has taken effect, if anything has.
   */
  async apply(
    { committer, request }: { committer: Committer; request: Requester },
    written: readonly Relation[],
    commit: (() => Promise<void>) | undefined,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { succeeded } = committer
    const creations = [...this.creations.values()]
    const replacedBy = ({ name }: Relation): Relation | undefined =>
      [...this.drops.values()].find(each => each.name.toLowerCase() === name.toLowerCase())
    const replacements = creations.filter(({ relation }) => replacedBy(relation))
    for (const { relation } of replacements) requirePermission(replacedBy(relation), 'create')
    for (const relation of replacements.length > 0 ? written : [])
      requirePermission(replacedBy(relation) ?? relation, 'write')
    const effects: string[] = []
    /** Those that can still be undone. */
    let created: string[] = []
    const create = async (creation: Creation): Promise<void> => {
      const isWritten = written.includes(creation.relation)
      if (await sendCreate(committer, creation, isWritten, effects.length > 0 ? undefined : signal))
        created.push(creation.relation.name)
    }
    const drop = async ({ name }: Relation): Promise<void> => {
      // Once a step cannot be undone, a cancellation comes too late.
      await sendDrop(committer, name, effects.length > 0 ? undefined : signal)
      this.drops.delete(name)
      effects.push(`${name} was dropped`)
    }
    try {
      for (const each of creations) if (!replacements.includes(each)) await create(each)
      for (const each of replacements) {
        await drop(replacedBy(each.relation) as Relation)
        await create(each)
        created.pop()
        effects.push(`${each.relation.name} was created`)
      }
      if (commit !== undefined && written.length > 0) {
        await commit()
        effects.push(...created.map(name => `${name} was created`), 'the writes were committed')
        created = []
      }
      for (const relation of this.drops.values()) await drop(relation)
    } catch (error) {
      const isUnknown = error instanceof LogloomError && error.code === 'OUTCOME_UNKNOWN'
      for (const name of created)
        if (isUnknown || !(await undoCreate(committer, request, name)))
          effects.push(`${name} was created`)
      if (effects.length === 0) committer.succeeded = succeeded
      if (effects.length === 0 || !(error instanceof LogloomError)) throw error
      const message = `${error.message}; before this error, ${effects.join(', ')}`
      throw LogloomError.fromWire({ ...error.toWire(), message, retriable: false })
    }
  }
}

function requirePermission(relation: Relation | undefined, operation: 'create' | 'write'): void {
  if (relation?.denied?.includes(operation) !== true) return
  const message = `the query needs the ${operation} permission on topic ${relation.name}`
  throw new LogloomError('AUTHORIZATION_FAILED', message, { topic: relation.name, operation })
}

export const alreadyExists = (name: string): LogloomError =>
  sqlError(
    'duplicateTable',
    `${name} already exists`,
    `use another name or IF NOT EXISTS; to declare its columns, change its topic setting ${sqlColumnsKey}`,
  )

/** @returns false if another client has created it first, and the query may ignore that */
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
    // Brokers before 0.8.0 respond with the settings that they know.
    if (error.details['key'] === sqlColumnsKey && error.details['known'] !== undefined)
      throw new LogloomError(
        'UNSUPPORTED_VERSION',
        'CREATE TABLE needs broker 0.8.0',
        {},
        { cause: error, hint: 'upgrade the broker, or write to an existing topic or table' },
      )
    if (!/^(TOPIC_EXISTS|NOT_A_TABLE)$/.test(error.code)) throw error
    if (!ifNotExists) throw alreadyExists(name)
    if (!isWritten) return false
    const hint = 'nothing was written: run the transaction again'
    throw new LogloomError(
      'CONFLICT',
      `${name} was created concurrently`,
      { table: name },
      { hint },
    )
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
