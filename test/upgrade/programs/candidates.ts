// The test files of a release from which the guard selects tests.

/** The SDK, HTTP and the native protocol. Their long tests are about load and faults. */
const apiTests = /^test\/(client|broker\/(gateway|applications))\/(?!.*\.long\.)/
/** Nearly all CLI tests are long ones, because they start processes. */
const cliTests = /^test\/broker\/cli\//

const exclusions: readonly RegExp[] = [
  // Other stages of CI test these with third-party programs.
  /\/(zookeeper|nginx)\b/,
  // These are for interactive use, not for scripts.
  /\/cli\/(.*\/)?(completion|demo|dev|help|npm-scripts)\b/,
  // These measure time or wait for it.
  /\/cli\/(.*\/)?(bench|clock|log-try|profile)\b/,
]

export function isCandidate(file: string): boolean {
  return (apiTests.test(file) || cliTests.test(file)) && !exclusions.some(each => each.test(file))
}
