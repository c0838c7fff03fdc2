// `watch` on a WebSocket (protocol.md 14.4). A watch is a subscription, so `credit` and `unsubscribe` apply to it.

import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import { optBool, optStr, optUint, str, uint } from '../../../../wire/frames/fields.ts'
import { arrayHeader, type Frame, packField } from '../../../../wire/frames/frame.ts'
import type { FrameOperation } from '../../../gateway/operations.ts'
import { invalid } from '../../../gateway/parse/fields.ts'
import type { Session } from '../../../gateway/session.ts'
import type { Rule } from '../../../service/permissions.ts'
import { tableNamed } from '../find-table.ts'
import { checkKey, checkRange } from '../limits.ts'
import { requireRows } from '../permissions.ts'
import { optBytes } from '../requests.ts'
import type { KeySelector } from './key-index.ts'
import { offsetAt } from './position.ts'
import { type Push, rowsOf, Watcher } from './watcher.ts'
import type { Watchers } from './watchers.ts'

export interface WatchRequest {
  readonly table: string
  readonly keys: KeySelector
  /** The position to resume from. */
  readonly after: string | undefined
  readonly isQueued?: boolean
  readonly notify?: boolean
  readonly snapshotBytes?: number | undefined
  readonly credit: number
}

/** What a push costs in addition to its changes. It covers the other fields, so that credit bounds whole messages. */
const pushOverheadBytes = 256

export const mayWatch: Rule<WatchRequest> = (access, { table, keys }) =>
  requireRows(access, table, rowsOf(keys), 'read')

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function parseWatch(frame: Frame): WatchRequest {
  const [key, prefix] = [optBytes(frame, 'key'), optBytes(frame, 'prefix')]
  if (key !== undefined && prefix !== undefined)
    throw invalid(frame, 'field key cannot be combined with prefix', 'key')
  const isQueued = optBool(frame, 'queued') === true
  if (isQueued && key === undefined) throw invalid(frame, 'field queued needs key', 'queued')
  // A copy, because the frame is a view of the socket's buffer.
  const bytes = Uint8Array.from(key ?? prefix ?? [])
  if (key === undefined) checkRange({ from: bytes })
  else checkKey(key)
  const keys = { bytes, isPrefix: key === undefined }
  return {
    table: str(frame, 'table'),
    keys,
    after: optStr(frame, 'after'),
    isQueued,
    notify: optBool(frame, 'notify') === true,
    snapshotBytes: optUint(frame, 'snapshotBytes'),
    credit: uint(frame, 'credit'),
  }
}

export function watchOperation(watchers: Watchers): FrameOperation<WatchRequest> {
  return {
    api: 'fetch',
    parse: parseWatch,
    hasByteStrings: () => true,
    rule: mayWatch,
    handle: async (context, request, session) => {
      const {
        table,
        keys,
        after,
        credit,
        snapshotBytes,
        isQueued = false,
        notify = false,
      } = request
      // The client may have seen more on another broker than this one has applied.
      await context.broker.fresh()
      const topic = tableNamed(context, table)
      const from = after === undefined ? undefined : offsetAt(context.broker, topic, after)
      if (from instanceof Error) throw from
      const { id } = session.pushes.add(
        sub =>
          new Watcher(watchers, {
            id: sub,
            topic,
            keys,
            from,
            isQueued,
            notify,
            snapshotBytes,
            credit: Math.min(credit, context.settings.creditBytesMax),
            caller: session,
            scheduler: session.pushes,
            send: push => sendPush(session, sub, topic.id, push),
            onError: error => session.push({ op: 'end', sub, error: error.toWire() }),
          }),
      )
      return { sub: id }
    },
  }
}

function sendPush(
  session: Session,
  sub: number,
  topicId: number,
  { reset, changes, position, warning }: Push,
): number {
  const items = changes.map(change => (change.packed ??= packField(change.row)))
  const packed = joinBytes([arrayHeader(items.length), ...items])
  const bytes = packed.length + pushOverheadBytes + Buffer.byteLength(warning ?? '')
  const throttleMs = session.pushes.charge(bytes)
  const frame = {
    op: 'changes',
    sub,
    bytes,
    ...(reset && { reset, topicId }),
    ...(position !== undefined && { position }),
    ...(warning !== undefined && { warning }),
    ...(throttleMs > 0 && { throttleMs }),
  }
  session.pushPacked(frame, 'changes', [packed])
  return bytes
}
