// Finds the topics and tables that a statement names. DuckDB ignores the case of names, and Logloom does not.
//
// Any word of a statement may be a name, so a topic that cannot be used is left out without an error. If the statement
// then fails for lack of it, `whyMissing` has the reason.

import { forEachConcurrent } from '../../../../../wire/async/map-concurrent.ts'
import { isProtected } from '../../../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import { sqlError } from '../errors.ts'
import { spellingsIn } from '../lexer.ts'
import type { Relation } from '../messages.ts'
import type { Source } from './partition-reader.ts'

type Log = Pick<Source, 'request' | 'position' | 'signal'>

interface Listed {
  readonly topic: string
  readonly records: number
  readonly bytes?: number
}

interface Described {
  readonly topicId: number
  readonly table?: true
  readonly denied?: readonly string[]
  readonly config: Readonly<Record<string, string>>
  readonly epochs: readonly { readonly partitions: number; readonly lsn: number }[]
}

const describesInFlightMax = 32

/** Those that `text` names, or all if `isListing`. With a text, no two differ only in case. */
export async function findRelations(
  log: Log,
  text: string | undefined,
  isListing: boolean,
): Promise<Relation[]> {
  const byName = await listTopics(log)
  const spellings = await spellingsIn(text ?? '', name => byName.has(name))
  const chosen = [...byName].flatMap(([name, topics]) => {
    const spelled = spellings.get(name)
    if (spelled === undefined && !isListing) return []
    if (topics.length === 1 || text === undefined) return topics
    return topics.filter(({ topic }) => spelled?.size === 1 && spelled.has(topic))
  })
  const relations: (Relation | undefined)[] = []
  await forEachConcurrent(chosen, describesInFlightMax, async (listed, index) => {
    relations[index] = await describe(log, listed).catch((error: unknown) => {
      if (error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC') return undefined
      throw error
    })
  })
  return relations.filter(relation => relation !== undefined)
}

/** Why there is no relation of this name; undefined if no such topic exists. */
export async function whyMissing(log: Log, name: string): Promise<LogloomError | undefined> {
  const topics = (await listTopics(log)).get(name.toLowerCase()) ?? [{ topic: name, records: 0 }]
  if (topics.length > 1)
    return sqlError(
      'ambiguousName',
      `${topics.map(({ topic }) => topic).join(' and ')} differ only in case, which SQL ignores`,
      'use one of them in a statement, with its exact spelling throughout',
    )
  try {
    await describe(log, topics[0] as Listed)
  } catch (error) {
    if (!(error instanceof LogloomError)) throw error
    if (error.code === 'AUTHORIZATION_FAILED' || 'created' in error.details) return error
  }
  return undefined
}

/** By lower-case name. */
async function listTopics({ request, signal }: Log): Promise<Map<string, Listed[]>> {
  const byName = new Map<string, Listed[]>()
  for (const each of (await request('listTopics', {}, signal))['topics'] as readonly Listed[]) {
    const name = each.topic.toLowerCase()
    byName.set(name, [...(byName.get(name) ?? []), each])
  }
  return byName
}

/** @throws UNKNOWN_TOPIC if it did not exist at the position, or no longer does */
async function describe(
  { position, request, signal }: Log,
  { bytes, records, topic }: Listed,
): Promise<Relation> {
  const response = await request('describeTopic', { topic, brief: true }, signal)
  const { config, denied, epochs, table, topicId } = response as unknown as Described
  const partitions = epochs.findLast(({ lsn }) => lsn < position)?.partitions
  if (partitions === undefined) {
    const created = epochs[0]?.lsn ?? 0
    const message = `${topic} did not exist at position ${position}: it was created at ${created}`
    const hint = 'read at a newer position'
    throw new LogloomError('UNKNOWN_TOPIC', message, { topic, created }, { hint })
  }
  const definition = config[sqlColumnsKey]
  const isTable = table === true
  return {
    name: topic,
    topicId,
    isTable,
    partitions,
    recordsEstimate: records,
    sizeBytes: bytes,
    definition,
    denied,
    isProtected: isProtected({ config }),
  }
}
