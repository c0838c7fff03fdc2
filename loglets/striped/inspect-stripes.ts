// Combines the inspections of a striped loglet's stripes. Pure.

import type { Inspection } from '../contract.ts'
import { StripeMap } from './stripe-map.ts'

/** A missing range includes the positions of the other stripes between its ends. */
export function combineInspections(stripes: readonly Inspection[]): Inspection {
  const map = new StripeMap(stripes.length)
  const missing = stripes.flatMap((stripe, i) =>
    stripe.missing.map(({ from, to, detail }) => ({
      // Without one of its stripes, the loglet cannot be opened.
      from: from === 0 && to === Infinity ? 0 : map.globalOf(i, from),
      to: map.globalOf(i, to - 1) + 1,
      detail,
    })),
  )
  const absences = new Set(stripes.map(({ absence }) => absence))
  return {
    trimPoint: map.openTail(stripes.map(({ trimPoint }) => trimPoint)),
    tail: map.openTail(stripes.map(({ tail }) => tail)),
    sealed: stripes.some(({ sealed }) => sealed),
    absence: absences.has('deleted') ? 'deleted' : absences.has(undefined) ? undefined : 'unknown',
    missing: missing.sort((a, b) => a.from - b.from),
    ...(missing.length > 0 && stripes.every(isUnused) && { mayBeUnfinished: true }),
  }
}

function isUnused({ absence, mayBeUnfinished, missing, sealed, tail }: Inspection): boolean {
  if (absence === 'unknown' || mayBeUnfinished === true) return true
  return tail === 0 && !sealed && missing.length === 0
}
