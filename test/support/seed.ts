/** Seeds the property tests, the fuzzers and the compatibility table. */
export const testSeed: number = Number(process.env['LOGLOOM_TEST_SEED'] ?? 1)
