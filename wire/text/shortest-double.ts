// Recognizes the 16 or 17 digits with which JavaScript prints a double, several times faster than printing it.
//
// JavaScript prints the fewest digits that parse to the double, and of those the nearest (ECMA-262, Number::toString).
// This measures both distances in units of the last digit, with Dekker's exact product.
//
//   …0 ───── [ ──── double ── text ─ ] ───── …0       [ ] is what parses to the double; …0 has one digit less

/** The powers of ten that a double holds exactly. */
const powers = /* @__PURE__ */ Array.from({ length: 23 }, (_, n) => Number(`1e${n}`))
const bits = /* @__PURE__ */ new DataView(/* @__PURE__ */ new ArrayBuffer(8))
/** Far above the rounding errors of the distances. */
const margin = 1e-6

/**
 * True only if `bytes[from, to)`, which are digits with at most one point, keep their value through a double. It can
 * also be false for such digits.
 */
export function isShortestDouble(bytes: Uint8Array, from: number, to: number): boolean {
  let upper = 0
  let lower = 0
  let decimals = 0
  let at = from
  // The last eight digits are `lower`. A point among them is rare, and is left to the caller.
  for (; at < to - 8; at++) {
    const digit = (bytes[at] as number) - 48
    if (digit < 0) decimals = to - at - 1
    else upper = upper * 10 + digit
  }
  for (; at < to; at++) {
    const digit = (bytes[at] as number) - 48
    if (digit < 0) return false
    lower = lower * 10 + digit
  }
  if (upper >= 1e9 || decimals >= powers.length) return false
  if (upper < 1e7) return true
  const scale = powers[decimals] as number
  const near = (upper * 1e8 + lower) / scale
  const product = near * scale
  const nearDistance = upper * 1e8 - product + lower - productError(near, scale, product)
  const double = near + nearDistance / scale
  const distance = nearDistance - (double - near) * scale
  bits.setFloat64(0, double)
  bits.setUint32(0, bits.getUint32(0) & 0x7ff0_0000)
  bits.setUint32(4, 0)
  const powerOfTwo = bits.getFloat64(0)
  const radius = powerOfTwo * 2 ** -53 * scale
  const aboveShorter = (bytes[to - 1] as number) - 48 - distance
  return (
    // The interval of a power of two is not symmetric.
    double !== powerOfTwo &&
    Math.abs(distance) + margin < Math.min(0.5, radius) &&
    Math.min(aboveShorter, 10 - aboveShorter) > radius + margin
  )
}

/** The exact `a × b − product`, where `product` is the rounded one. */
function productError(a: number, b: number, product: number): number {
  const aHigh = highHalf(a)
  const bHigh = highHalf(b)
  const aLow = a - aHigh
  const bLow = b - bHigh
  return aHigh * bHigh - product + aHigh * bLow + aLow * bHigh + aLow * bLow
}

function highHalf(value: number): number {
  const scaled = value * (2 ** 27 + 1)
  return scaled - (scaled - value)
}
