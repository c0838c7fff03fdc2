// What a release stores for streams, as plain values.

import type { Client } from '../../../client/index.ts'

/** Written by write-stream-fixtures.ts. */
export interface StreamFixture {
  readonly snapshot: unknown
  readonly killed: unknown
  /** Whether `kept/attached` has a writer with a lease, which needs feature level 26. */
  readonly hasWriter?: boolean
}

/** The streams that never expire, without their topic ids, which a restore changes. */
export async function readStreamState(client: Client): Promise<unknown> {
  const streams: unknown[] = []
  for await (const { topicId: _, ...description } of client.admin().listStreams('kept/')) {
    const values: string[] = []
    for await (const { value } of client.stream(description.stream).read({ until: 'end' }))
      values.push(value)
    streams.push({ ...description, values })
  }
  return streams
}

/** Appends to `kept/http` as an idempotent producer. @returns the status */
export async function appendAs(url: string, sequence: number, seq: string): Promise<number> {
  const headers = {
    'content-type': 'application/json',
    'producer-id': 'p',
    'producer-epoch': '1',
    'producer-seq': `${sequence}`,
    'stream-seq': seq,
  }
  const address = new URL('/v1/stream/kept/http', url.replace(/^ws/, 'http'))
  return (await fetch(address, { method: 'POST', headers, body: `${sequence}` })).status
}
