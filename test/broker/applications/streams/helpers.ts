// What the tests of streams share.

import type { ReadOnlyStream, StreamReadOptions } from '../../../../client/index.ts'

export const missing = { code: 'UNKNOWN_TOPIC' }
export const closed = { code: 'STREAM_CLOSED' }

/** The values that a read yields, and the error that ends it, if any. */
export async function readAll<V>(
  stream: ReadOnlyStream<V>,
  options?: StreamReadOptions,
): Promise<{ readonly values: readonly V[]; readonly error?: unknown }> {
  const values: V[] = []
  try {
    for await (const { value } of stream.read(options)) values.push(value)
    return { values }
  } catch (error) {
    return { values, error }
  }
}

/** Yields the chunks, and then nothing until it is cancelled. */
export function stalledSource(...chunks: readonly string[]) {
  const state = { isCancelled: false }
  const source = new ReadableStream<string>({
    start: controller => {
      for (const chunk of chunks) controller.enqueue(chunk)
    },
    cancel: () => {
      state.isCancelled = true
    },
  })
  return { source, state }
}
