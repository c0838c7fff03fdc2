// Sorts thousands of indexes by integer keys in a few passes. `Array.prototype.sort` takes ten times as long.

const digitBitsMax = 11
/** For fewer indexes, clearing the counters would take longer than comparing. */
const radixLengthMin = 32

/**
 * Stable, so several keys can be applied from the least significant one up. `keys[index]` MUST be a non-negative safe
 * integer. The result may be `indexes`, whose order is undefined afterwards.
 */
export function sortByKeys(indexes: Int32Array, keys: Float64Array): Int32Array {
  if (indexes.length < radixLengthMin)
    return indexes.sort((a, b) => (keys[a] as number) - (keys[b] as number))
  let min = Number.POSITIVE_INFINITY
  let max = 0
  for (let i = 0; i < indexes.length; i++) {
    const key = keys[indexes[i] as number] as number
    if (key < min) min = key
    if (key > max) max = key
  }
  let sorted = indexes
  let spare: Int32Array | undefined
  for (let unit = 1; unit <= max - min; unit *= 2 ** digitBitsMax) {
    const target = spare ?? new Int32Array(indexes.length)
    sortByDigit(sorted, target, keys, min, 1 / unit)
    spare = sorted
    sorted = target
  }
  return sorted
}

const counts = new Int32Array(2 ** digitBitsMax)
const digitMask = counts.length - 1

/** A counting sort. `scale` is a power of two, so the products are exact. */
function sortByDigit(
  source: Int32Array,
  target: Int32Array,
  keys: Float64Array,
  min: number,
  scale: number,
): void {
  counts.fill(0)
  for (let i = 0; i < source.length; i++) {
    const digit = (((keys[source[i] as number] as number) - min) * scale) & digitMask
    counts[digit] = (counts[digit] as number) + 1
  }
  for (let digit = 0, at = 0; digit < counts.length; digit++) {
    const count = counts[digit] as number
    counts[digit] = at
    at += count
  }
  for (let i = 0; i < source.length; i++) {
    const index = source[i] as number
    const digit = (((keys[index] as number) - min) * scale) & digitMask
    const at = counts[digit] as number
    counts[digit] = at + 1
    target[at] = index
  }
}
