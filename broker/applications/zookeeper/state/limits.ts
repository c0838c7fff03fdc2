// The limits of the ZooKeeper port (docs/reference/limits.md, "ZooKeeper clients").

import type { Failure } from './protocol.ts'

/** Apply decides by the first group, so changing one of those needs a feature level. */
export const limits = {
  pathBytesMax: 1024,
  aclBytesMax: 16 << 10,
  multiOperationsMax: 20_000,
  ephemeralsPerSessionMax: 10_000,
  /** All sessions may expire in one command, and apply cannot yield. */
  ephemeralsMax: 100_000,

  requestBytesMax: 1 << 20,
  responseBytesMax: 16 << 20,
  sessionTimeoutMsMin: 2000,
  sessionTimeoutMsMax: 40_000,
  /** Each write carries the identities of its connection. */
  identityBytesMax: 4096,
  watchesPerConnectionMax: 100_000,
  /** The estimated memory of all watches on one broker. */
  watchBytesMax: 256 << 20,
} as const

export function overLimit(
  failure: Failure,
  name: keyof typeof limits,
  actual: number,
  what: string,
): Failure {
  return failure.because(`${actual} ${what} exceed the limit of ${limits[name]} (${name})`)
}
