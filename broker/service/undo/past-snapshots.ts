// Snapshots of a past moment (protocol.md 13.6). Once one is open, its pages are read, and it is renewed and closed,
// like any other. Only its batches have an operation of their own, because the present may no longer index them.

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { pastResult } from '../../core/engine/read/past-read.ts'
import type { PastSnapshot } from '../../core/snapshot/past-snapshot.ts'
import { pastHoldPrefix } from '../../core/state/restore/holds.ts'
import { boundedHold, checkId, describeImage, releaseHold } from '../admin/snapshots.ts'
import type { OpHandler, ServiceContext } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'
import { type SweptView, sweepPartitions } from '../read/fetch-many.ts'
import type { Requests } from '../requests.ts'

type OpenRequest = Requests['openPastSnapshot']

/** How long a request waits for the replay before it reports the progress. */
const pollMs = 500

export const openPastSnapshot: OpHandler<'openPastSnapshot', ServiceContext> = async (
  context,
  request,
) => {
  const { snapshot } = request
  const id = snapshot === undefined ? context.broker.random.hex(16) : checkId(snapshot, 'snapshot')
  const hold = snapshot === undefined ? pastHoldPrefix + id : id
  if (snapshot === undefined) context.snapshots.checkCapacity()
  try {
    return await continueOpening(context, hold, request)
  } catch (error) {
    await context.broker.undo.close(hold)
    await releaseHold(context, hold)
    throw error
  }
}

async function continueOpening(
  context: ServiceContext,
  hold: string,
  { snapshot, holdMs, security = false, force = false, asOf }: OpenRequest,
): Promise<Frame> {
  const { broker, settings, snapshots } = context
  const [ms, maxMs] = [boundedHold(holdMs), settings.snapshotHoldMsMax]
  const begins = snapshot === undefined
  await proposeOrThrow(context, { type: 'holdSnapshot', hold, ms, maxMs, begins })
  if (begins) broker.undo.open(hold, { asOf, security, force })
  const result = await broker.undo.poll(hold, Math.min(pollMs, ms / 4))
  if (!('image' in result)) return { snapshot: hold, progress: { ...result } }
  const { past, image } = result
  snapshots.add(hold, image, ms)
  return { ...describeImage(context, hold, image, ms), index: past.moment.index }
}

export const readPastBatches: OpHandler<'readPastBatches', ServiceContext> = (
  context,
  request,
  caller,
  call,
) => {
  const id = checkId(request.snapshot, 'snapshot')
  const past = context.broker.undo.opened(id)
  const topic = past.topic(request.topic)
  if (topic === undefined) {
    const message = `the snapshot has no topic ${request.topic.slice(0, 300)}`
    throw new LogloomError('UNKNOWN_TOPIC', message, { topic: request.topic, autoCreate: false })
  }
  const source = {
    view: viewOf(past),
    topic,
    key: id,
    check: () => void context.broker.undo.opened(id),
  }
  const { partitions, maxBytes } = request
  const asOf = past.machine.applied
  return sweepPartitions(context, source, { asOf, partitions, maxBytes }, caller, call).then(
    ({ results }) => ({ results }),
  )
}

function viewOf({ machine, reader }: PastSnapshot): SweptView {
  const state = { topics: machine.topics, history: machine.transactions.history }
  return {
    plannedReads: reader.planned,
    past: (...args) => reader.past(...args),
    read: (...args) => reader.read(...args),
    asOf: (topicId, partition, position, read) =>
      pastResult(state, reader.partition(topicId, partition), position, read),
  }
}
