// `readSlices` over stripes: one call to each stripe, with its slices in their original order.

import { type Loglet, position, type Slice, type SliceResult } from '../contract.ts'
import { emptyResults } from '../slices.ts'
import { frameKind, prefixBytes } from './frame.ts'
import type { StripeMap } from './stripe-map.ts'

/** The slices of one stripe, in its own positions and offsets, and their indexes in the call. */
interface StripeSlices {
  readonly slices: Slice[]
  readonly indexes: number[]
}

export async function readStripedSlices(
  map: StripeMap,
  stripes: readonly Loglet[],
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  const results = emptyResults(slices.length)
  await Promise.all(
    splitByStripe(map, slices).map(async ({ slices: local, indexes }, stripe) => {
      const found = await readStripe(stripes[stripe] as Loglet, local, signal)
      indexes.forEach((index, i) => {
        results[index] = found[i] as SliceResult
      })
    }),
  )
  return results
}

function splitByStripe(map: StripeMap, slices: readonly Slice[]): readonly StripeSlices[] {
  const groups = Array.from(
    { length: map.stripes },
    (): StripeSlices => ({ slices: [], indexes: [] }),
  )
  let group: StripeSlices | undefined
  let previous = -1
  let local = position(0)
  for (let i = 0; i < slices.length; i++) {
    const { position: at, start, length } = slices[i] as Slice
    if (at !== previous) {
      group = groups[map.stripeOf(at)]
      local = position(map.localOf(at))
      previous = at
    }
    if (group === undefined || start < 0 || length < 0)
      throw new RangeError(`invalid slice: position ${at}, start ${start}, length ${length}`)
    group.slices.push({ position: local, start: start + prefixBytes, length })
    group.indexes.push(i)
  }
  return groups
}

/** A filler has no bytes, so a slice that seems out of range may be a gap. @throws {RangeError} */
async function readStripe(
  loglet: Loglet,
  slices: readonly Slice[],
  signal?: AbortSignal,
): Promise<readonly SliceResult[]> {
  if (slices.length === 0) return []
  try {
    return await loglet.readSlices(slices, signal)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
  }
  const positions = [...new Set(slices.map(slice => slice.position))]
  const prefixes = await loglet.readSlices(
    positions.map(at => ({ position: at, start: 0, length: prefixBytes })),
    signal,
  )
  const isFiller = (prefix: SliceResult | undefined): boolean =>
    prefix instanceof Uint8Array && frameKind(prefix) === 'filler'
  const fillers = new Set(positions.filter((_, i) => isFiller(prefixes[i])))
  const found = await loglet.readSlices(
    slices.filter(slice => !fillers.has(slice.position)),
    signal,
  )
  let next = 0
  return slices.map(slice =>
    fillers.has(slice.position) ? { gap: 'filler' } : (found[next++] as SliceResult),
  )
}
