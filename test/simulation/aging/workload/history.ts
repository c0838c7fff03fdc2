// A history window that is turned on, used for a restore, cut and turned off.

import { restorePast } from '../../../../broker/cli/undo/restore-past.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { adminToken } from '../cluster.ts'
import type { Activity } from './round.ts'

export const history: Activity = async ({ client, cluster, name, raw }) => {
  await raw.call('setHistory', { windowMs: 3_600_000 })
  await client.transaction(tx => tx.send(name, { value: name }))
  const position = await client.snapshot()
  await client.admin().deleteTopic(name)
  const connection = await openConnection(cluster.node('n1').url, { token: adminToken })
  const selection = { topics: [name], groups: [], rename: {} }
  await restorePast(connection, {
    asOf: { position },
    ...selection,
    replaceOffsets: false,
    dryRun: false,
  })
  await connection.close()
  // No record is below the trim point, so this deletes none.
  const { trim: lsn } = await client.admin().describeLog()
  await raw.call('trimLog', { lsn, force: true, cutHistory: true })
  await raw.call('setHistory', { windowMs: 0 })
  return () => client.admin().deleteTopic(name)
}
