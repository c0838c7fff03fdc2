// Sorts thousands of indexes by integer keys in a few passes. `Array.prototype.sort` takes ten times as long.

const radix = 2048
/** For fewer indexes, clearing the counters would take longer than comparing. */
const radixLengthMin = 32

/**
 * Stable, so several keys can be applied from the least significant one up. `keys[index]` MUST be a non-negative safe
 * integer. Keys that differ by less than `resolution`, a power of two, may count as equal. The result may be `indexes`,
 * whose order is undefined afterwards.
 */
export function sortByKeys(indexes: Int32Array, keys: Float64Array, resolution = 1): Int32Array {
  if (indexes.length < radixLengthMin)
    return indexes.sort((a, b) => (keys[a] as number) - (keys[b] as number))
  let min = Number.POSITIVE_INFINITY
  let max = 0
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as number
    if (key < min) min = key
    if (key > max) max = key
  }
  let sorted = indexes
  for (let unit = resolution; unit <= max - min; unit *= radix)
    sorted = sortByDigits(sorted, digitsOf(keys, min, 1 / unit))
  return sorted
}

/** `scale` is a power of two, so the products are exact. */
function digitsOf(keys: Float64Array, min: number, scale: number): Uint16Array {
  const digits = new Uint16Array(keys.length)
  for (let i = 0; i < keys.length; i++)
    digits[i] = (((keys[i] as number) - min) * scale) & (radix - 1)
  return digits
}

/** A counting sort. */
function sortByDigits(indexes: Int32Array, digits: Uint16Array): Int32Array {
  const starts = new Int32Array(radix + 1)
  for (let i = 0; i < indexes.length; i++) {
    const next = (digits[indexes[i] as number] as number) + 1
    starts[next] = (starts[next] as number) + 1
  }
  for (let i = 1; i < starts.length; i++)
    starts[i] = (starts[i] as number) + (starts[i - 1] as number)
  const sorted = new Int32Array(indexes.length)
  for (let i = 0; i < indexes.length; i++) {
    const index = indexes[i] as number
    const digit = digits[index] as number
    const at = starts[digit] as number
    starts[digit] = at + 1
    sorted[at] = index
  }
  return sorted
}
