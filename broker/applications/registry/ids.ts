// Issues schema ids. They count up from 1, and none is issued twice, not even after a restore or a recovery.
//
// Such an event may lose the last ids, which running serializers have cached and keep writing into records. So the
// last id is stored with the lineage of its table, and the next one skips ahead if that has changed
// (docs/internals/design/recovery.md).

import { registryTable } from '../../../wire/registry.ts'
import type { BrokerCore } from '../../core/api.ts'
import type { Catalog } from './catalog.ts'
import { registryError } from './errors.ts'
import { keys, type LastId, type Write } from './rows.ts'

/** Clients read an id as a signed 32-bit integer. */
export const idMax = 2 ** 31 - 1
const lostIds = 2 ** 16
/** Separates two restores of the same backup. */
const randomIds = 2 ** 20

type Broker = Pick<BrokerCore, 'history' | 'random' | 'topics' | 'undo'>

/** The id of a new schema, and the row that reserves it. An import gives the id. @throws INVALID_REQUEST */
export function reserveId(
  broker: Broker,
  catalog: Catalog,
  imported?: number,
): { id: number; write: Write } {
  const stored = catalog.get(keys.lastId) as LastId | undefined
  const recovery = broker.history.timelines.findLast(({ cause }) => cause !== undefined)
  const lineage = `${catalog.table?.id}/${recovery?.id ?? broker.history.logId}`
  const mayHaveLost = stored
    ? stored.lineage !== lineage
    : recovery !== undefined || hadOtherRegistry(broker)
  // An undelete keeps the old table's schemas, but the new table's last id.
  const [highest = 0] = catalog.suffixes(keys.schema(), true).map(Number)
  let last = Math.max(stored?.id ?? 0, highest)
  if (mayHaveLost) last += lostIds + Math.floor(broker.random.next() * randomIds)
  const id = imported ?? last + 1
  if (id > idMax)
    throw registryError(
      'notPermitted',
      `The next schema id would exceed ${idMax}: import the schema with a free id`,
    )
  return { id, write: [keys.lastId, { id: Math.max(id, last), lineage } satisfies LastId] }
}

/** Whether records may name ids although the table is new: it was deleted, or they come from a backup or from Kafka. */
function hadOtherRegistry(broker: Broker): boolean {
  return (
    Iterator.from(broker.topics()).some(({ restore }) => restore !== undefined) ||
    broker.undo.events.some(
      ({ kind, topics }) =>
        kind === 'deleteTopic' && topics?.some(({ name }) => name === registryTable),
    )
  )
}
