// `startRestore`, `listRestores` and `cancelRestore` (protocol.md 13.7).

import { invalidRequest } from '../../../wire/errors.ts'
import type { RestoreDescription, RestoreProgress } from '../../../wire/responses/restores.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import { describeSubject, type RestoreOperation } from '../../core/state/undo/operations.ts'
import type { AdminContext, HandlerContext, OpHandler } from '../context.ts'
import { proposeOrThrow } from '../propose.ts'
import { principalOf } from './event-note.ts'
import { planRestore, requestOf } from './restore-plan.ts'

const waitMsMax = 5000
const pollMs = 10

export const startRestore: OpHandler<'startRestore', AdminContext> = async (
  context,
  { asOf, dryRun = false, ...selection },
  caller,
) => {
  const { broker } = context
  const { checks } = broker.undo
  await broker.fresh()
  broker.levels.require('a restore', undoInPlaceLevel)
  const target = checks.resolve(asOf)
  const event = broker.undo.events.find(({ id }) => id === asOf.event)
  const request = {
    ...requestOf(selection, target, event),
    isDryRun: dryRun,
    ...principalOf(caller),
  }
  const plan = planRestore(broker, request, event)
  // Settings return even if the records cannot.
  if (plan.mode !== 'undone' && !(plan.mode === 'records' && plan.event?.changes))
    (await checks.prepareReachCheck())(target)
  const floor = checks.floorOf(target)
  const { result } = await proposeOrThrow(context, { type: 'startRestore', request, floor })
  context.restores.scheduleCheck()
  return { restore: describeOperation(context, findOperation(context, Number(result?.['id']))) }
}

export const listRestores: OpHandler<'listRestores'> = async (context, request) => {
  const { broker } = context
  const { restoreId: id, waitMs = 0 } = request
  await broker.fresh()
  if (id === undefined) {
    const all = [...broker.undo.operations.byId.values()].filter(({ isDryRun }) => !isDryRun)
    return { restores: all.reverse().map(each => describeOperation(context, each)) }
  }
  const before = findOperation(context, id)
  const deadline = broker.clock.now() + Math.min(waitMs, waitMsMax)
  const isUnchanged = (): boolean => broker.undo.operations.byId.get(id) === before
  while (before.outcome === 'running' && isUnchanged() && broker.clock.now() < deadline)
    await broker.clock.sleep(pollMs)
  return { restores: [describeOperation(context, findOperation(context, id))] }
}

export const cancelRestore: OpHandler<'cancelRestore'> = async (context, { restoreId: id }) => {
  const { broker } = context
  await broker.fresh()
  // If it has ended meanwhile, the response says how.
  if (findOperation(context, id).outcome === 'running')
    await broker.propose({ type: 'endRestore', id, outcome: 'cancelled' })
  return { restore: describeOperation(context, findOperation(context, id)) }
}

function findOperation({ broker }: HandlerContext, id: number): RestoreOperation {
  const operation = broker.undo.operations.byId.get(id)
  if (operation !== undefined) return operation
  throw invalidRequest(`there is no restore ${id}`, {
    field: 'restoreId',
    hint: '`logloom restore --list` shows those of the last hour',
  })
}

function describeOperation(
  { broker }: HandlerContext,
  operation: RestoreOperation,
): RestoreDescription {
  const { id, outcome, event, startedAt, principal, report, error } = operation
  const [first = operation] = broker.undo.operations.running
  const progress: RestoreProgress =
    first.id === id
      ? (operation.progress ?? { stage: 'replaying', done: 0, total: 0 })
      : { stage: 'waiting', done: 0, total: 0, reason: `restore ${first.id} is running` }
  return {
    id,
    outcome,
    subject: describeSubject(operation),
    startedAt,
    ...withoutUndefined({ event, principal, error }),
    ...(outcome === 'running' && { progress }),
    ...report,
  }
}
