// The test files of a release from which the guard selects tests. From 0.11.1 to 0.23.0, they are in `test/unit/` and
// `test/integration/`. Earlier and later releases have them at the path of their source.

/** The SDK, HTTP and the native protocol. Their long tests are about load and faults. */
const apiTests =
  /^test\/(unit\/|integration\/)?(client|broker\/(gateway|applications))\/(?!.*\.long\.)/
/** Nearly all CLI tests are long ones, because they start processes. */
const cliTests = /^test\/(unit\/|integration\/)?broker\/cli\//

const exclusions: readonly RegExp[] = [
  // Other tests check these with third-party programs.
  /\/(zookeeper|nginx|import\/kafka)\b/,
  // These are for interactive use, not for scripts.
  /\/cli\/(.*\/)?(completion|demo|dev|help|npm-scripts)\b/,
  // These measure time or wait for it.
  /\/cli\/(.*\/)?(bench|clock|log-try|profile)\b/,
]

/** Each release must have tests in each of these, so that a renamed folder cannot drop its tests unnoticed. */
export const requiredAreas: readonly string[] =
  `/client/producer/ /client/reader/ /client/consumer/ /client/queue/ /client/table/
  /applications/ /gateway/http /cli/`.split(/\s+/)

export function isCandidate(file: string): boolean {
  return (apiTests.test(file) || cliTests.test(file)) && !exclusions.some(each => each.test(file))
}

/** The titles of tests that race with real time, or that wait for their timeout. A released test cannot be fixed. */
export const flakyTests: ReadonlySet<unknown> = new Set([
  // It removes a group member every 150 ms, so slow workers make no progress.
  'makes consume, transform, produce exactly once, whatever happens to the workers',
  // It needs a reconnection within 200 ms.
  'does not fail records because earlier ones timed out',
  // It needs each acknowledgment within 100 ms.
  'writes a record that gets buffer space when another times out',
  // It must finish before the broker trims the sealed segment.
  'rejects an unknown spec and a lost race without changing the log',
  // Its clock runs 20 times as fast, so the warning about a slow connection can come first.
  'warns when a topic is still missing after a few seconds',
  // Its workers have 400 ms to close.
  'only bad jobs fail, with %o',
  // These two expect a record to run alone after one expired lock. It no longer does, so their checks race.
  'waits for the handlers of all queues in the process, and then runs alone',
  'that waits for the job of another queue stops running alone after a timeout',
  // It must write 30 MB before the broker disconnects a slow consumer.
  'bounds the send buffer of a %s that stops reading, and serves the others',
  // The broker must start both of its requests in one time slice.
  'counts each batch toward requestsInFlightMax',
  // It waits for the broker to exit because of a comment or a trailing comma in logloom.json, which is now valid.
  'reports the position and the fix: case %#',
])
