// Parses `changeMirror` (protocol.md 7.1).

import { optStr, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { isMirrorAction, mirrorActions } from '../../../wire/text/mirror.ts'
import type { Requests } from '../../service/requests.ts'
import { invalid } from './fields.ts'

export function mirrorChangeOf(frame: Frame): Requests['changeMirror'] {
  const action = str(frame, 'action')
  if (action === 'start') return { action, spec: str(frame, 'spec'), acks: acksOf(frame) }
  if (!isMirrorAction(action)) {
    throw invalid(frame, `field action must be one of start, ${mirrorActions.join(', ')}`, 'action')
  }
  // Otherwise a caller could believe that `resume` has changed the acks.
  for (const field of ['spec', 'acks']) {
    if (optStr(frame, field) !== undefined)
      throw invalid(frame, `field ${field} needs the action "start"`, field)
  }
  return { action }
}

function acksOf(frame: Frame): 'primary' | 'both' | undefined {
  const acks = optStr(frame, 'acks')
  if (acks === undefined || acks === 'primary' || acks === 'both') return acks
  throw invalid(frame, 'field acks must be "primary" or "both"', 'acks')
}
