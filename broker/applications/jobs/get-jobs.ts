// `getJobs`: the states of jobs with an id, optionally after a long poll for the end of one (protocol.md 17.3).

import { array, optUint, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { isFinished, type JobDescription, type JobState } from '../../../wire/jobs.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { GroupWatch } from '../../core/engine/group-watch.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { topic as topicRule } from '../../service/permissions.ts'
import { appendOrTimeout, existingTopic } from '../../service/read/fetch.ts'
import { smallReadBytes } from '../../service/read/read-size.ts'
import { checkJobLimit, parseId } from './requests.ts'
import type { JobView } from './state/job-view.ts'
import { jobState } from './state/machine.ts'
import { idText, type JobRow, sections } from './state/rows.ts'

interface GetJobsRequest {
  readonly topic: string
  readonly ids: readonly string[]
  readonly maxWaitMs: number
}

/** The response ends after the job whose result passes this. */
const responseBytes = 256 << 10

export function getJobsOperation({
  broker,
}: ApplicationContext): ApplicationOperation<GetJobsRequest> {
  const { store, view } = broker.machineOf(jobState)
  const changes = new GroupWatch()
  let polls = 0
  const nameOf = (topicId: number, key: string): string => `${topicId}/${key}`
  store.listeners.add((topicId, key) => {
    if (polls > 0 && key?.charCodeAt(0) === sections.ids)
      changes.wake(new Set([nameOf(topicId, key)]))
  })
  return {
    api: 'fetch',
    parse: parseGetJobs,
    rule: topicRule('read'),
    async handle(context, { topic: name, ids, maxWaitMs }, caller, call) {
      const { clock } = broker
      const deadline = clock.now() + Math.min(maxWaitMs, context.settings.fetchWaitMsMax)
      await broker.fresh()
      const { id: topicId } = await existingTopic(context, name)
      for (;;) {
        caller.access?.require('topic', name, 'read')
        const { jobs, bytes } = describeAll(view, topicId, ids)
        const now = clock.now()
        if (
          jobs.some(job => job === null || isFinished(job)) ||
          now >= deadline ||
          caller.isClosing
        ) {
          if (call.reservedBytes === 0 && bytes > smallReadBytes) {
            const reservation = caller.output.reserve(call, bytes)
            if (reservation !== undefined) {
              // The response is built again afterwards, so that it is not held meanwhile.
              jobs.length = 0
              await reservation
              continue
            }
          }
          call.readBytes += bytes
          return { jobs }
        }
        polls++
        await appendOrTimeout(context, caller, [], deadline - now, wake =>
          ids.map(id => changes.on(nameOf(topicId, idText(id)), wake)),
        )
        polls--
        call.parkedMs += clock.now() - now
      }
    },
  }
}

function parseGetJobs(frame: Frame): GetJobsRequest {
  const ids = array(frame, 'ids')
  checkJobLimit(ids.length, 'ids in one request', 'jobIdsPerRequestMax')
  return {
    topic: str(frame, 'topic'),
    ids: ids.map(id => parseId({ op: 'getJobs', id })),
    maxWaitMs: optUint(frame, 'maxWaitMs') ?? 0,
  }
}

function describeAll(view: JobView, topicId: number, ids: readonly string[]) {
  const jobs: (JobDescription | null)[] = []
  let bytes = 0
  for (const id of ids) {
    if (bytes > responseBytes) break
    const row = view.row(topicId, id)
    jobs.push(row === undefined || view.isHeld(topicId, row) ? null : describe(view, topicId, row))
    bytes += row?.result?.length ?? 0
  }
  return { jobs, bytes }
}

function describe(view: JobView, topicId: number, row: JobRow): JobDescription {
  const { slot, finishedAt, progress, result, error } = row
  return {
    state: stateOf(view, topicId, row),
    ...(slot && { dueAt: slot.dueAt }),
    ...(row.repeats && { repeats: true }),
    ...withoutUndefined({ finishedAt, progress, result, error }),
  }
}

function stateOf(view: JobView, topicId: number, row: JobRow): JobState {
  const { state, position } = row
  if (state !== 'queued') return state
  const record = position === undefined ? 'gone' : view.recordState(topicId, position)
  if (record === 'gone') return 'dropped'
  return record === 'locked' && view.mayHaveStarted(topicId, row) ? 'running' : 'waiting'
}
