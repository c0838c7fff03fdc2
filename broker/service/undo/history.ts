// `describeHistory` and `setHistory` (protocol.md 13.5).

import { invalidRequest } from '../../../wire/errors.ts'
import type { HistoryDescription } from '../../../wire/responses/history.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { OpHandler } from '../context.ts'
import { eventBy } from './event-note.ts'
import { listEvent, restoredTopics } from './undo-commands.ts'

const eventsDefault = 50

export const describeHistory: OpHandler<'describeHistory'> = async ({ broker }, request) => {
  const { limit = eventsDefault, topic, group } = request
  await broker.fresh()
  const checkReach = await broker.undo.checks.prepareReachCheck()
  const restored = restoredTopics(broker)
  const events = broker.undo.events
    .filter(event => topic === undefined || event.topics?.some(({ name }) => name === topic))
    .filter(event => group === undefined || event.group === group)
    .toReversed()
    .slice(0, limit)
    .map(event => listEvent(broker, event, checkReach, restored))
  return { ...broker.undo.describe(), events } satisfies HistoryDescription
}

export const setHistory: OpHandler<'setHistory'> = async ({ broker }, request, caller) => {
  const { windowMs, mirrorWindowMs } = request
  if (windowMs === undefined && mirrorWindowMs === undefined)
    throw invalidRequest('setHistory: set windowMs, mirrorWindowMs or both', { field: 'windowMs' })
  await broker.fresh()
  if ((mirrorWindowMs ?? 0) > 0 && broker.describeMirror() === undefined) {
    const hint = 'start one with `logloom log mirror`, or set the window of the log itself'
    throw invalidRequest('the log has no mirror', { field: 'mirrorWindowMs', hint })
  }
  await broker.undo.setWindow(
    withoutUndefined({ windowMs, mirrorWindowMs }),
    eventBy(caller, 'setWindow'),
  )
  return { ...broker.undo.describe() }
}
