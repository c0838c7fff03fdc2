// Errors sent to clients need no stack trace, and capturing one costs more than the rest of a rejection.

/** Runs `make` with stack trace capture disabled. */
export function withoutStack<T>(make: () => T): T {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return make()
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
