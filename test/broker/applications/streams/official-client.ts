// Writes and reads numbered messages with the official Durable Streams client, and its default options.

import { DurableStream, IdempotentProducer, type LiveMode, stream } from '@durable-streams/client'

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i)

export function createJsonStream(url: string): Promise<DurableStream> {
  return DurableStream.create({ url, contentType: 'application/json' })
}

export interface ProduceOptions {
  readonly epoch?: number
  /** Characters of padding in each message. */
  readonly padding?: number
  readonly fetch?: typeof fetch
}

/** Appends the numbers as a new instance of the producer. @returns what it has reported to `onError` */
export async function produce(
  handle: DurableStream,
  numbers: Iterable<number> | AsyncIterable<number>,
  { padding = 200, ...options }: ProduceOptions = {},
): Promise<readonly Error[]> {
  const errors: Error[] = []
  const onError = (error: Error): void => void errors.push(error)
  const producer = new IdempotentProducer(handle, 'writer', { ...options, onError })
  const text = '€'.padEnd(padding)
  for await (const n of numbers) producer.append(JSON.stringify({ n, text }))
  await producer.flush()
  return errors
}

/** Reads until the stream is closed, or without `live` to its current end. */
export async function readNumbers(url: string, live: LiveMode): Promise<number[]> {
  const response = await stream<{ readonly n: number }>({ url, live })
  const numbers: number[] = []
  for await (const { n } of response.jsonStream()) numbers.push(n)
  return numbers
}

/** The `fetch` that streams.md recommends for a producer. */
export const retryingFetch: typeof fetch = async (...request) => {
  for (let attempt = 1; ; attempt++) {
    try {
      const response = await fetch(...request)
      if ((response.status !== 429 && response.status < 500) || attempt === 60) return response
      await response.body?.cancel()
    } catch (error) {
      if (attempt === 60) throw error
    }
    await new Promise(resolve => setTimeout(resolve, 500))
  }
}
