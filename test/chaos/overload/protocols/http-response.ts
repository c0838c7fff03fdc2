// Reads an HTTP/1.1 response.

import { errorOutcome, keptBytesMax, type Outcome, served } from '../connection.ts'

type Reader<T> = Generator<number | string, T, Buffer>

/** An event stream has no end, so its outcome goes to `onStream` once the headers have arrived. */
export function* readHttpResponse(onStream?: (outcome: Outcome) => void): Reader<Outcome> {
  const head = (yield '\r\n\r\n').toString('latin1').toLowerCase()
  const status = Number(head.slice(9, 12))
  if (head.includes('content-type: text/event-stream')) onStream?.(served)
  const body = head.includes('transfer-encoding: chunked')
    ? yield* readChunks()
    : yield Number(/content-length: (\d+)/.exec(head)?.[1] ?? 0)
  if (status < 400) return { ...served, body }
  if (body.length < keptBytesMax && body.toString().startsWith('{"error"'))
    return errorOutcome((JSON.parse(body.toString()) as { readonly error: unknown }).error)
  return {
    kind: status === 500 ? 'failed' : 'rejected',
    text: `status ${status}: ${body.toString('utf8', 0, 200)}`,
  }
}

/** @returns the first chunk */
function* readChunks(): Reader<Buffer> {
  let first: Buffer | undefined
  for (;;) {
    const size = Number.parseInt((yield '\r\n').toString(), 16)
    const chunk = yield size
    first ??= chunk
    yield 2
    if (size === 0) return first
  }
}
