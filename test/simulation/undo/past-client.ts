// Reads a snapshot of the past as protocol.md 13.6 describes, on one connection.

import { parseTopics } from '../../../broker/core/snapshot/rows.ts'
import type { AsOf } from '../../../broker/core/undo-admin.ts'
import { hasCode } from '../../../wire/errors.ts'
import { type Frame, unpackFrame } from '../../../wire/frames/frame.ts'
import { check } from '../service/checks.ts'
import type { Item, Response } from '../service/responses.ts'
import { ServiceClient, writeErrors } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'
import type { SimConnection } from '../service/sim-connection.ts'
import { type Archive, emptyPartitions } from '../service/snapshot-client.ts'
import { type StateSummary, summarize } from './past-states.ts'

export interface PastSelection {
  readonly asOf: AsOf
  readonly topics?: readonly string[]
  readonly groups?: readonly string[]
}

export interface Past extends Archive {
  readonly opened: Response<'openPastSnapshot'>
  readonly state: StateSummary
  readonly hash: string
}

export type PastOutcome =
  | { readonly kind: 'read'; readonly past: Past }
  | { readonly kind: 'unavailable'; readonly node: ServiceNode; readonly message: string }
  /** A fault or another snapshot got in the way. */
  | { readonly kind: 'interrupted' }

const holdMs = 2000
const interruptions = [...writeErrors, 'SNAPSHOT_EXPIRED', 'LIMIT_EXCEEDED']

/** One attempt. `rejections` are further errors that count as an interruption. */
export async function readPast(
  cluster: ServiceCluster,
  selection: PastSelection,
  rejections: readonly string[] = [],
): Promise<PastOutcome> {
  const client = new ServiceClient(cluster, { waitsForOutcome: true })
  const connection = await client.connect()
  let snapshot: string | undefined
  const send = <Op extends string>(op: Op, fields: Frame): Promise<Response<Op>> =>
    client.send(connection, op, { ...(snapshot && { snapshot }), ...fields })
  try {
    for (;;) {
      const opened = await send('openPastSnapshot', { ...selection, holdMs })
      snapshot = opened.snapshot
      if (opened.progress === undefined)
        return { kind: 'read', past: await copy(cluster, connection, send, opened) }
    }
  } catch (error) {
    cluster.strict.expect(
      'the past',
      [...interruptions, ...rejections, 'HISTORY_UNAVAILABLE'],
      error,
    )
    if (!hasCode(error, ['HISTORY_UNAVAILABLE'])) return { kind: 'interrupted' }
    return { kind: 'unavailable', node: connection.node, message: error.message }
  } finally {
    if (snapshot !== undefined)
      await client.once(connection, 'closeSnapshot', { snapshot }, writeErrors)
    connection.close()
  }
}

async function copy(
  { rng }: ServiceCluster,
  { node }: SimConnection,
  send: <Op extends string>(op: Op, fields: Frame) => Promise<Response<Op>>,
  opened: Response<'openPastSnapshot'>,
): Promise<Past> {
  const { machine } = node.broker.undo.opened(opened.snapshot)
  const [state, hash] = [summarize(machine), machine.digest()]
  const pages: Response<'readSnapshot'>[] = []
  while (pages.length < opened.pages) pages.push(await send('readSnapshot', { page: pages.length }))
  const topics = pages.flatMap(({ kind, page }) => (kind === 'topics' ? parseTopics(page) : []))
  const partitions = emptyPartitions(topics)
  for (const { topic, partition, start, end: to, items } of partitions) {
    for (let from = start; from < to; ) {
      const maxBytes = rng.pick([4000, 50_000])
      const fields = { topic, partitions: [{ partition, from, to }], maxBytes }
      const { results } = await send('readPastBatches', fields)
      check(results.length > 0, `a read of ${topic} in the past made no progress`)
      for (const { next, page } of results) {
        items.push(...(unpackFrame(page)['items'] as Item[]))
        from = next
      }
    }
  }
  const { position, nextProducerId, time: asOfTime } = opened
  return { position, nextProducerId, asOfTime, topics, partitions, pages, opened, state, hash }
}
