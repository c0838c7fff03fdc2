// The Log view's card for the mirror: its state, acks, lag and problem.

import type { MirrorStatus } from '../../../client/index.ts'
import { formatMirrorLag, mirrorGuarantee } from '../../../wire/text/mirror.ts'
import { card, h, note, type Tile, tiles } from '../dom.ts'

export function mirrorCard(mirror: MirrorStatus): HTMLElement {
  const { spec, state, acks, node, problem } = mirror
  const shipper = node === undefined ? '' : `, written by ${node}`
  return card(
    'Mirror',
    tiles([
      ['State', state, colorOf(mirror)],
      ['Acks', acks],
      ['Lag', formatMirrorLag(mirror)],
    ]),
    note(h('code', {}, spec), `${shipper}: ${mirrorGuarantee(mirror)}.`),
    problem !== undefined && h('p', { class: 'bad' }, problem),
  )
}

function colorOf({ state, acks, problem }: MirrorStatus): NonNullable<Tile[2]> {
  if (state === 'diverged' || problem !== undefined) return 'bad'
  return state === (acks === 'both' ? 'synchronous' : 'asynchronous') ? 'good' : 'warn'
}
