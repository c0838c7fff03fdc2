// The error of a launcher whose program or privilege this machine lacks.

/** A test fails with it. A benchmark is reported as not run, with the message as the reason. */
export class NotRunError extends Error {
  override readonly name = 'NotRunError'
}
