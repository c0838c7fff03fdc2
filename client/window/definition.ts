// The row that says which aggregation a table's state belongs to. State that was computed under other rules, or that
// does not match the group's offsets, would silently give wrong results, so a worker refuses to use it.

import { hasCode, invalidRequest, type LogloomError } from '../../wire/errors.ts'
import { encodeUtf8 } from '../../wire/index.ts'
import type { CommittedOffset } from '../../wire/responses/groups.ts'
import { compareKeys } from '../../wire/tables.ts'
import type { Admin } from '../admin/admin.ts'
import { isMissingTopic } from '../base/failures.ts'
import type { Client } from '../client.ts'
import type { Table } from '../table/table.ts'
import type { Transaction } from '../transaction.ts'
import type { AggregateSettings } from './aggregate-options.ts'
import { decodeRow } from './page.ts'
import { statePrefix } from './window-store.ts'

const definitionKey = 'definition'
const format = 1

export const startOverHint = ({ groupId, table }: AggregateSettings): string =>
  `to start over, use a new groupId and table, or delete both the group ${groupId} and the table ${table}`

export class Definition {
  readonly #settings: AggregateSettings
  readonly #table: Table<Uint8Array>
  readonly #fields: Readonly<Record<string, unknown>>
  readonly #bytes: Uint8Array

  /** @param partitions of the only topic, unless the state is shared */
  constructor(settings: AggregateSettings, table: Table<Uint8Array>, partitions: number) {
    const { groupId, topics, window, graceMs, emit, isShared } = settings
    this.#settings = settings
    this.#table = table
    this.#fields = {
      format,
      groupId,
      topics,
      window,
      graceMs,
      emit,
      key: settings.key === undefined ? 'of the record' : 'a function',
      partitions: isShared ? 'any' : partitions,
    }
    this.#bytes = encodeUtf8(JSON.stringify(this.#fields))
  }

  /** Creates the table if necessary, and stores the definition unless there is state. @throws INVALID_REQUEST */
  async store(client: Client, admin: Admin): Promise<void> {
    const table = this.#table
    const { groupId } = this.#settings
    // Another worker commits offsets only after it has stored the definition, so they are read first.
    const offsets = await committedOffsets(admin, groupId)
    const row = await table.get(definitionKey).catch(async (error: unknown) => {
      if (!isMissingTopic(error)) throw error
      await admin.createTable(table.name, { ifNotExists: true })
      return undefined
    })
    if (row !== undefined && this.#equals(row.value)) return
    if (row === undefined && offsets.some(({ offset }) => offset > 0))
      throw invalidRequest(
        `group ${groupId} has already consumed records, but the table ${table.name} does not have their windows`,
        { field: 'groupId', hint: startOverHint(this.#settings) },
      )
    await client.transaction(async tx => {
      const stored = (await tx.get(table, definitionKey))?.value
      if (this.#equals(stored)) return
      for await (const _ of tx.list(table, { prefix: statePrefix, limit: 1 }))
        throw this.#mismatch(stored)
      tx.put(table, definitionKey, this.#bytes)
    })
  }

  /** Makes the transaction depend on the definition. @throws INVALID_REQUEST if it has changed */
  async require(tx: Transaction): Promise<void> {
    const stored = (await tx.get(this.#table, definitionKey))?.value
    if (!this.#equals(stored)) throw this.#mismatch(stored)
  }

  #equals(stored: Uint8Array | undefined): boolean {
    return stored !== undefined && compareKeys(stored, this.#bytes) === 0
  }

  #mismatch(stored: Uint8Array | undefined): LogloomError {
    const { name } = this.#table
    const hint = startOverHint(this.#settings)
    if (stored === undefined)
      return invalidRequest(`the table ${name} has lost its row ${definitionKey}`, { hint })
    const theirs = decodeRow(stored) as Readonly<Record<string, unknown>>
    const changes = Object.entries(this.#fields)
      .map(([field, ours]) => [field, JSON.stringify(theirs[field]), JSON.stringify(ours)])
      .filter(([, before, now]) => before !== now)
      .map(([field, before, now]) => `${field} was ${before}, and is now ${now}`)
    return invalidRequest(
      `the table ${name} has the state of a different aggregation: ${changes.join('; ')}`,
      { field: 'table', hint },
    )
  }
}

export async function committedOffsets(
  admin: Admin,
  groupId: string,
): Promise<readonly CommittedOffset[]> {
  try {
    return (await admin.fetchOffsets(groupId)).offsets
  } catch (error) {
    if (hasCode(error, ['UNKNOWN_GROUP'])) return []
    throw error
  }
}
