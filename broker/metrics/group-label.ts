// Bounds the length of group names in metric labels, which repeat in each series.

import { createHash } from 'node:crypto'

const labelLengthMax = 249
const hashLength = 16

/** The name, or for a long one its start and a hash that keeps it unique. */
export function groupLabel(name: string): string {
  if (name.length <= labelLengthMax) return name
  const hash = createHash('sha256').update(name).digest('hex').slice(0, hashLength)
  const start = name.slice(0, labelLengthMax - hashLength - 1).replace(/\p{Surrogate}$/u, '')
  return `${start}…${hash}`
}
