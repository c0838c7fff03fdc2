// Merges asynchronous sources with a bounded read-ahead.

/**
 * Yields one item of each source in turn, so the order does not depend on timing. At most `concurrency` items are being
 * read or waiting for the consumer. Sources are abandoned if it returns early, so they MUST need no cleanup.
 */
export async function* interleave<T>(
  sources: readonly AsyncIterator<T, void>[],
  concurrency: number,
): AsyncGenerator<T, void> {
  const waiting = [...sources]
  const inFlight: (readonly [AsyncIterator<T, void>, Promise<IteratorResult<T, void>>])[] = []
  const readAhead = (): void => {
    for (const source of waiting.splice(0, concurrency - inFlight.length)) {
      const next = source.next()
      // Its error is thrown in its turn, unless the consumer has returned by then.
      next.catch(() => {})
      inFlight.push([source, next])
    }
  }
  readAhead()
  for (let first = inFlight.shift(); first !== undefined; first = inFlight.shift()) {
    const result = await first[1]
    if (!result.done) waiting.push(first[0])
    readAhead()
    if (!result.done) yield result.value
  }
}
