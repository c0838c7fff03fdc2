// Filler for files and objects that reserve space. A compressing or deduplicating store keeps zeros in almost no space.

/** Pseudo-random bytes from Marsaglia's xorshift32, which are the same for the same `seed`. Not for secrets. */
export function incompressibleBytes(length: number, seed = 0): Uint8Array {
  const words = new Int32Array(Math.ceil(length / 4))
  // The multiplication spreads neighboring seeds over the period. The state must not be 0.
  let state = Math.imul(seed + 1, 0x9e37_79b1) || 1
  for (let i = 0; i < words.length; i++) {
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    words[i] = state
  }
  return new Uint8Array(words.buffer, 0, length)
}

/** The number of bytes that are enough to tell filler from the zeros that earlier releases wrote. */
export const fillerSampleBytes = 16

export function isAllZeros(sample: Uint8Array): boolean {
  return sample.every(byte => byte === 0)
}
