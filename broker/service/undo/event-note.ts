// Marks a destructive command, so that `logloom history` lists it with its principal.

import type { HistoryEventKind } from '../../../wire/responses/history.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { Caller } from '../caller.ts'

export function eventBy(
  { principal }: Pick<Caller, 'principal'>,
  kind: HistoryEventKind,
  fields?: Pick<EventNote, 'topicIds' | 'count'>,
): EventNote {
  return { kind, ...(principal.mechanism !== 'none' && { principal: principal.name }), ...fields }
}
