// Formats the status of the log's mirror.

import type { MirrorStatus } from '../../../client/index.ts'
import { formatWindow } from '../../../wire/text/history.ts'
import { formatMirrorDamage, formatMirrorLag, mirrorGuarantee } from '../../../wire/text/mirror.ts'
import { printableLine } from '../base/printable.ts'
import { formatFields } from '../base/table.ts'

/** One field per line. */
export function formatMirror(mirror: MirrorStatus): string {
  const { id, spec, acks, state, tail, node, problem, damage, history } = mirror
  return formatFields({
    MIRROR: spec,
    ID: id,
    STATE: `${state}: ${mirrorGuarantee(mirror)}`,
    ACKS: acks,
    LAG: formatMirrorLag(mirror),
    TAIL: tail ?? null,
    NODE: node ?? null,
    ...(history && { HISTORY: formatWindow(history) }),
    ...(problem !== undefined && { PROBLEM: problem }),
    ...(damage && { DAMAGE: `it ${formatMirrorDamage(damage)}` }),
  })
}

/** One line that says what holds now. */
export function summarizeMirror(mirror: MirrorStatus): string {
  const { spec, state } = mirror
  const text = `the mirror ${spec} is ${state} (lag ${formatMirrorLag(mirror)}): ${mirrorGuarantee(mirror)}`
  return `${printableLine(text)}\n`
}
