// The two operations that an import needs besides those of a restore (protocol.md 13.4). Each imported topic is a
// restore of its own, with the index 0.

import { copyOfConfigKey } from '../../../wire/copies.ts'
import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { hasCode, LogloomError } from '../../../wire/errors.ts'
import { checkTopicName } from '../../../wire/topic-name.ts'
import { keyIndexSetting } from '../../core/config/topic-settings.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import { itemHeader } from '../../core/snapshot/items.ts'
import { importedOffsetMax } from '../../core/state/restore/hidden-topics.ts'
import type { AdminContext, ClusterContext, OpHandler } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'
import { checkId, checkTopicRow, invalid, restoredTopic } from './snapshots.ts'

const readBytes = 1 << 20
/** Logloom's other settings make a topic part of an application. */
const plainSettings = new Set([keyIndexSetting, deletionProtectionKey, copyOfConfigKey])

/** Creates the hidden topic, or updates it. */
export const importTopic: OpHandler<'importTopic', ClusterContext & AdminContext> = async (
  context,
  request,
) => {
  const { restore, page, leaderEpochs, copiedAt, verified } = request
  const { command, row } = checkTopicRow(context, { restore, index: 0, page })
  checkTopicName(row.topic)
  if (
    Object.keys(row.config).some(key => key.startsWith('logloom.') && !plainSettings.has(key)) ||
    row.epochs.length > 1
  )
    throw invalid('page', 'must have a plain topic with one partition epoch')
  if (row.ranges.some(([, end]) => end > importedOffsetMax))
    throw invalid('page', 'must have offsets up to 2^52')
  if (leaderEpochs.length !== 8 * row.ranges.length || !areUint32(leaderEpochs))
    throw invalid('leaderEpochs', `must have ${row.ranges.length} numbers below 2^32`)
  if (verified !== undefined && verified.length !== leaderEpochs.length)
    throw invalid('verified', `must have ${row.ranges.length} numbers`)
  const source = { id: checkId(request.sourceId, 'sourceId'), leaderEpochs, copiedAt }
  try {
    return {
      ...(await proposeOrThrow(context, { ...command, source, ...(verified && { verified }) }))
        .result,
    }
  } catch (error) {
    if (!hasCode(error, ['TOPIC_RESTORING'])) throw error
    // The topic will exist once the other restore ends, so a retry cannot succeed.
    throw new LogloomError('TOPIC_RESTORING', error.message, error.details, { retriable: false })
  }
}

/** The batches of the hidden topic, for a comparison with the source. */
export const readImport: OpHandler<'readImport', ClusterContext & AdminContext> = async (
  context,
  request,
  { output },
  call,
) => {
  const { broker } = context
  await output.reserve(call, readBytes)
  await broker.fresh()
  const topic = restoredTopic(context, checkId(request.restore, 'restore'), 0)
  // The ACLs of other topics must apply.
  if (topic.restore?.source === undefined || topic.restore.done)
    throw invalid('restore', 'is not an unfinished import')
  const { partition, start, next: end } = context.topics.partition(topic, request.partition)
  const [from, to] = [Math.max(request.from, start), Math.min(request.to, end)]
  if (from >= to) return { start, next: request.to, items: new Uint8Array() }
  const read = await readPage(broker, {
    topicId: topic.id,
    partition,
    from,
    to,
    bytesMax: readBytes,
  })
  const parts = read.items.flatMap(item => {
    if (item.kind === 'batch')
      return [itemHeader({ ...item, next: item.offset + item.span }), item.batch]
    if (item.gap !== 'lost') return []
    const message = `the offsets ${item.offset} to ${item.next} of ${topic.name}[${partition}] are lost`
    throw new LogloomError('LOG_LOST', message, { topic: topic.name, partition })
  })
  return { start: read.start, next: read.next, items: Buffer.concat(parts) }
}

function areUint32(numbers: Uint8Array): boolean {
  return numbers.every((byte, at) => byte === 0 || at % 8 >= 4)
}
