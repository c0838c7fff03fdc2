// A group that leaves a topic and fails in another. Each broker must report the same lag and last error.

import type { GroupStatus } from '../../../broker/core/state/groups/group-status.ts'
import { checkEqual, checkFields } from './checks.ts'
import { ServiceClient, writeErrors } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

const group = 'mover'
const other = 'current'

/** Runs on a healed cluster, once `left` has all its records. It trims that topic. */
export async function verifyGroupStatus(cluster: ServiceCluster, left: string): Promise<void> {
  const client = new ServiceClient(cluster)
  const untilStatus = async (
    holds: (status: GroupStatus | undefined) => boolean,
  ): Promise<void> => {
    while (!holds((await cluster.pick()).broker.group(group))) await cluster.clock.sleep(50)
  }
  await client.write('createTopic', { topic: other, ifNotExists: true })
  await client.write('resetOffsets', { group, topics: [left], to: 'beginning' })
  const { partitions } = await client.read('describeTopic', { topic: left })
  const partition = partitions.findIndex(({ startOffset, endOffset }) => endOffset > startOffset)
  const record = { topic: left, partition, offset: partitions[partition]?.startOffset ?? 0 }

  const failures = [{ ...record, kind: 'stopped', count: 1, message: 'no' }]
  await client.read('reportFailures', { group, failures })
  await untilStatus(state => state?.lastError !== undefined)
  checkFields('describeFailures', await client.read('describeFailures', { group }), {
    lastError: { ...record, message: 'no', isFinished: false },
  })
  await client.write('deleteRecords', { topic: left, partition, before: record.offset + 1 })
  await untilStatus(state => state?.lastError === undefined)

  const session = new ServiceClient(cluster, { isSticky: true })
  const join = { group, memberId: 'm', topics: [other], sessionTimeoutMs: 60_000 }
  while (
    (await session.once(await session.connect(), 'joinGroup', join, writeErrors)) === undefined
  )
    await cluster.clock.sleep(50)
  await untilStatus(state => state?.leftAt?.size === 1)
  const { groups } = await client.read('listGroups')
  checkEqual('the lag in a left topic', groups.find(each => each.group === group)?.lag, 0)
  await client.write('deleteOffsets', { group, topics: [left] })
  checkFields('fetchOffsets', await client.read('fetchOffsets', { group }), { offsets: [] })
}
