// Finds consumers that still use the source after a cutover. The offsets at the cutover are not stored, so a commit in
// Kafka shows only while the group has not passed it here.

import type { Connection } from '../../../client/connection/connection.ts'
import { hasCode } from '../../../wire/errors.ts'
import { array, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { FinishedTopic } from './importer.ts'
import type { SourceGroup } from './source-groups.ts'

/** One sentence for each group that is still in use. The groups' offsets MUST be in the `finished` topics. */
export async function findRemainingConsumers(
  connection: Connection,
  groups: readonly SourceGroup[],
  finished: ReadonlyMap<string, FinishedTopic>,
  warn: (message: string) => void,
): Promise<readonly string[]> {
  const found: string[] = []
  for (const { group, isShare, offsets, hasMembers } of groups) {
    // Only its members advance a share group.
    const local = isShare ? undefined : await readLocalOffsets(connection, group, warn)
    const ahead = offsets.find(({ topic, partition, offset }) => {
      const { start = 0, end = 0 } = finished.get(topic)?.state.partitions[partition] ?? {}
      // The cutover has lowered an offset beyond the end of the copy.
      return (
        local !== undefined &&
        Math.min(offset, end) > (local.get(`${topic}[${partition}]`) ?? start)
      )
    })
    if (ahead !== undefined) {
      const name = `${ahead.topic}[${ahead.partition}]`
      found.push(
        `the group ${group} has committed offset ${ahead.offset} of ${name} in Kafka, ` +
          `but ${local?.get(name) ?? 'none'} here`,
      )
    } else if (hasMembers) found.push(`the group ${group} has members`)
  }
  return found
}

/** By `TOPIC[PARTITION]`; undefined if the user may not describe the group. */
async function readLocalOffsets(
  connection: Connection,
  group: string,
  warn: (message: string) => void,
): Promise<ReadonlyMap<string, number> | undefined> {
  try {
    const rows = array(await connection.call('fetchOffsets', { group }), 'offsets') as Frame[]
    return new Map(
      rows.map(row => [`${str(row, 'topic')}[${uint(row, 'partition')}]`, uint(row, 'offset')]),
    )
  } catch (error) {
    if (!hasCode(error, ['AUTHORIZATION_FAILED'])) throw error
    warn(
      `the offsets of the group ${group} are not compared: this needs describe on the group in Logloom`,
    )
    return undefined
  }
}
