// What a destructive change would remove, and whether it can be undone. The CLI and the console show the same
// sentences. A preview only reads, and leaves out the groups and the history that the caller may not describe.

import { hasCode } from '../../errors.ts'
import type { Frame } from '../../frames/frame.ts'
import type { HistoryDescription, HistoryWindow } from '../../responses/history.ts'
import type { Responses } from '../../responses/responses.ts'
import { formatBytes, formatDuration } from '../units.ts'

/** The SDK's connection. */
export interface PreviewSource {
  call(op: string, fields: Frame, options: { readonly failFast: boolean }): Promise<Frame>
}

export interface Preview {
  /** The subject and the counts, for JSON. */
  readonly fields: Readonly<Record<string, unknown>>
  /** Whole sentences. They contain names that users have chosen. */
  readonly effects: readonly string[]
  /** How a history window would undo it: `logloom history` lists it, a restore needs its time, or not at all. */
  readonly recovery: 'event' | 'time' | 'none'
  /** True if it removes little or nothing, and so needs no confirmation. */
  readonly isMinor?: boolean
}

export interface UndoNotice {
  readonly undoable: 'yes' | 'no' | 'unknown'
  readonly text: string
}

export async function query<Op extends keyof Responses>(
  source: PreviewSource,
  op: Op,
  fields: Frame = {},
): Promise<Responses[Op]> {
  return (await source.call(op, fields, { failFast: true })) as unknown as Responses[Op]
}

/** Undefined if the caller lacks the permission. */
export async function ifAvailable<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response
  } catch (error) {
    if (hasCode(error, ['AUTHORIZATION_FAILED'])) return undefined
    throw error
  }
}

/** The history windows, without events. */
export function loadWindows(source: PreviewSource): Promise<HistoryDescription | undefined> {
  return ifAvailable(query(source, 'describeHistory', { limit: 0 }))
}

/** The previews of one command have the same kind of recovery. */
export function undoNotice(
  previews: readonly Pick<Preview, 'fields' | 'recovery'>[],
  history: Omit<HistoryDescription, 'events'> | undefined,
): UndoNotice {
  const { recovery = 'none' } = previews[0] ?? {}
  if (recovery === 'none') return { undoable: 'no', text: 'This cannot be undone.' }
  if (history === undefined) {
    const reason = 'that needs the describe permission on the cluster, and a broker with a history'
    return { undoable: 'unknown', text: `It is unknown whether this can be undone: ${reason}.` }
  }
  const { windowMs, bytesMax = Infinity, mirror } = history
  const bytes = previews.reduce((sum, { fields }) => sum + Number(fields['bytes'] ?? 0), 0)
  if (isRestorable(history) && bytes < bytesMax) {
    const how =
      recovery === 'event'
        ? '`logloom history` will show the command'
        : 'use `logloom restore --as-of TIME`'
    const limit = history.isDefault
      ? `, or until the deleted data exceeds ${formatBytes(bytesMax)}`
      : ''
    return {
      undoable: 'yes',
      text: `This can be undone for ${formatDuration(windowMs)}${limit}: ${how}.`,
    }
  }
  if (mirror !== undefined && isRestorable(mirror)) {
    const text = `This can be undone for ${formatDuration(mirror.windowMs)}, but only from the mirror.`
    return { undoable: 'yes', text }
  }
  return {
    undoable: 'no',
    text: `Assume that this cannot be undone: ${explainLack(history, bytes)}.`,
  }
}

function explainLack({ windowMs, bytesMax = Infinity }: HistoryWindow, bytes: number): string {
  const command = '`logloom history set 24h`'
  if (windowMs === 0) return `the history window is off. ${command} turns it on`
  if (bytes < bytesMax) return 'the history window has no restore point. See `logloom health`'
  return `the default history window keeps at most ${formatBytes(bytesMax)}. ${command} lifts that limit`
}

const isRestorable = ({ windowMs, oldest }: HistoryWindow): boolean =>
  windowMs > 0 && oldest !== undefined
