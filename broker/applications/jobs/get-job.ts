// `getJob`: the state of a job with an id, optionally after a long poll for its end (protocol.md 17.3).

import { optUint, str } from '../../../wire/frames/fields.ts'
import type { JobDescription, JobState } from '../../../wire/jobs.ts'
import { latin1Of } from '../../batches/latin1.ts'
import { GroupWatch } from '../../engine/group-watch.ts'
import type { FrameOperation } from '../../gateway/operations.ts'
import type { Caller } from '../../service/caller.ts'
import type { GatewayContext } from '../../service/context.ts'
import { appendOrTimeout, existingTopic } from '../../service/fetch.ts'
import { topic as topicRule } from '../../service/permissions.ts'
import { parseId } from './requests.ts'
import type { Lifecycle } from './state/lifecycle.ts'
import { jobState } from './state/machine.ts'
import { idKey, type JobRow, sections } from './state/rows.ts'

interface GetJobRequest {
  readonly topic: string
  readonly id: string
  readonly maxWaitMs: number
}

const unfinishedStates: readonly (JobState | undefined)[] = ['scheduled', 'waiting', 'running']

export function getJobOperation({ broker }: GatewayContext): FrameOperation<GetJobRequest, Caller> {
  const { store, lifecycle } = broker.machineOf(jobState)
  const changes = new GroupWatch()
  let waiting = 0
  const nameOf = (topicId: number, key: Buffer): string => `${topicId}/${latin1Of(key)}`
  store.listeners.add((topicId, key) => {
    if (waiting > 0 && key?.[0] === sections.ids) changes.wake(new Set([nameOf(topicId, key)]))
  })
  return {
    api: 'fetch',
    parse: frame => ({
      topic: str(frame, 'topic'),
      id: parseId(frame),
      maxWaitMs: optUint(frame, 'maxWaitMs') ?? 0,
    }),
    rule: topicRule('read'),
    async handle(context, { topic: name, id, maxWaitMs }, caller, call) {
      const { clock } = broker
      const deadline = clock.now() + Math.min(maxWaitMs, context.settings.fetchWaitMsMax)
      await broker.fresh()
      const { id: topicId } = await existingTopic(context, name)
      for (;;) {
        caller.access?.require('topic', name, 'read')
        const row = lifecycle.row(topicId, id)
        const job = row && describe(lifecycle, topicId, row)
        const now = clock.now()
        if (!unfinishedStates.includes(job?.state) || now >= deadline || caller.isClosing) {
          call.readBytes += job?.result?.length ?? 0
          return job === undefined ? {} : { job }
        }
        waiting++
        await appendOrTimeout(context, caller, [], deadline - now, wake => [
          changes.on(nameOf(topicId, idKey(id)), wake),
        ])
        waiting--
        call.parkedMs += clock.now() - now
      }
    },
  }
}

function describe(lifecycle: Lifecycle, topicId: number, row: JobRow): JobDescription {
  const { slot, finishedAt, progress, result, error } = row
  return {
    state: stateOf(lifecycle, topicId, row),
    ...(slot && { dueAt: slot.dueAt }),
    ...(finishedAt !== undefined && { finishedAt }),
    ...(progress !== undefined && { progress }),
    ...(result !== undefined && { result }),
    ...(error !== undefined && { error }),
  }
}

function stateOf(
  lifecycle: Lifecycle,
  topicId: number,
  { state, position, isStarted }: JobRow,
): JobState {
  if (state !== 'queued') return state
  const record = position === undefined ? 'gone' : lifecycle.recordState(topicId, position)
  if (record === 'gone') return 'dropped'
  return record === 'locked' && isStarted ? 'running' : 'waiting'
}
