// An operator who switches, seals, moves and trims the log through the protocol.

import { check, checkEqual, checkFields } from './checks.ts'
import { repeat, ServiceClient, writeErrors } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

const reconfigureErrors = [...writeErrors, 'RECONFIGURE_CONFLICT'] as const

export function logOperator(cluster: ServiceCluster): Promise<void> {
  const { rng, machines } = cluster
  const client = new ServiceClient(cluster)
  /** Where each segment ends, once any broker has reported it. */
  const ends = new Map<number, number>()
  let openIndex = 0
  let highestTrim = 0
  const seeEnd = (index: number, end: number): void => {
    checkEqual(`the end of segment ${index}`, end, ends.get(index) ?? end)
    ends.set(index, end)
  }
  return repeat(cluster, 600, async () => {
    const { segments, applied, stale } = await client.read('describeLog')
    for (const [i, { index, end }] of segments.entries()) {
      checkEqual(`the end of segment ${index}`, end, segments[i + 1]?.start ?? null)
      if (end !== null) seeEnd(index, end)
    }
    const isCurrent = segments.some(({ index }) => index >= openIndex)
    check(isCurrent || stale !== undefined, `describeLog misses segment ${openIndex}`)
    const spec = rng.pick(machines.specs)
    const op = rng.pick(['switchLog', 'sealLog', 'moveSegment', 'trimLog'] as const)
    const connection = await client.connect()
    if (op === 'trimLog') {
      // Without force, the readers must lose nothing.
      const lsn = rng.int(rng.pick([applied, Math.min(applied, 10)]))
      highestTrim = Math.max(highestTrim, lsn)
      const trimmed = await client.once(connection, op, { lsn }, [...writeErrors, 'TRIM_BLOCKED'])
      check((trimmed?.trim ?? 0) <= highestTrim, `the log was trimmed past ${highestTrim}`)
    } else if (op === 'moveSegment') {
      const { index, end } = rng.pick(segments)
      if (end === null) return
      const moved = await client.once(connection, op, { index, spec }, reconfigureErrors)
      if (moved !== undefined) checkFields(op, moved, { index })
    } else {
      const response = await client.once(connection, op, { spec }, reconfigureErrors)
      if (response === undefined) return
      const { sealed, opened } = response
      check(opened.index > openIndex, `${op} opened segment ${opened.index} after ${openIndex}`)
      checkEqual(`the start of segment ${opened.index}`, opened.start, sealed.end)
      seeEnd(sealed.index, sealed.end)
      openIndex = opened.index
    }
  })
}

export async function verifyLog(cluster: ServiceCluster): Promise<void> {
  const client = new ServiceClient(cluster)
  checkFields('verifyLog', await client.read('verifyLog'), { ok: true, damaged: [] })
  checkFields('checkSwitch', await client.read('checkSwitch', { spec: 'native,replicas=3' }), {
    to: 'native,replicas=3',
  })
  await client.expectRejection('switchLog', { spec: 'tape' }, 'INVALID_SPEC')
}
