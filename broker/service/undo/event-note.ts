// Marks a destructive command, so that `logloom history` lists it with its principal.

import type { HistoryEventKind } from '../../../wire/responses/history.ts'
import type { EngineApi } from '../../core/api.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import type { EventNote } from '../../core/state/undo/commands.ts'
import type { Caller } from '../caller.ts'

export function eventBy(
  caller: Pick<Caller, 'principal'>,
  kind: HistoryEventKind,
  fields?: Omit<EventNote, 'kind' | 'principal'>,
): EventNote {
  return { kind, ...principalOf(caller), ...fields }
}

/** For a request whose commands are one event. */
export function requestIdOf({ levels, random }: Pick<EngineApi, 'levels' | 'random'>): {
  request?: string
} {
  return levels.has(undoInPlaceLevel) ? { request: random.hex(8) } : {}
}

/** Empty without authentication. */
export function principalOf({ principal }: Pick<Caller, 'principal'>): { principal?: string } {
  return principal.mechanism === 'none' ? {} : { principal: principal.name }
}
