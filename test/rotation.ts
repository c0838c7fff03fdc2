// Divides the slowest tables of cases among consecutive commits, to limit the duration of `.ci/run`.

const rotation = process.env['LOGLOOM_TEST_ROTATION']

/** One of `shards` shards of the cases if LOGLOOM_TEST_ROTATION is set, and otherwise all of them. */
export function rotated<T>(cases: readonly T[], shards: number): readonly T[] {
  if (rotation === undefined) return cases
  if (!/^\d+$/.test(rotation))
    throw new Error(`LOGLOOM_TEST_ROTATION must be a whole number, got "${rotation}"`)
  return cases.filter((_, index) => index % shards === Number(rotation) % shards)
}
