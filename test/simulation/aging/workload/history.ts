// A history window that is turned on, used for a restore, cut and turned off.

import type { Activity } from './round.ts'

export const history: Activity = async ({ client, name, raw }) => {
  await raw.call('setHistory', { windowMs: 3_600_000 })
  await client.transaction(tx => tx.send(name, { value: name }))
  const position = await client.snapshot()
  await client.admin().deleteTopic(name)
  await client.admin().restore({ asOf: position, topics: [name] })
  // No record is below the trim point, so this deletes none.
  const { trim: lsn } = await client.admin().describeLog()
  await raw.call('trimLog', { lsn, force: true, cutHistory: true })
  await raw.call('setHistory', { windowMs: 0 })
  return () => client.admin().deleteTopic(name)
}
