// A cluster keeps tiny batches in the heads of entries, and puts larger ones in their bodies. Loads with short values
// add padding to cover both.

/** Record headers that make the batch of an odd `n` large enough for the body. */
export function paddingOf(n: number): [string, string][] {
  return n % 2 === 0 ? [] : [['padding', '.'.repeat(100)]]
}
