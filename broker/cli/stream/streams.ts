// Implements `logloom stream list` and `delete`.

import { LogloomError, type StreamDescription } from '../../../client/index.ts'
import { streamTopic } from '../../../wire/streams.ts'
import { withBroker } from '../base/broker-client.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'

export function listStreams(
  prefix: string,
  o: GlobalOptions & { readonly limit: number },
): Promise<void> {
  return withBroker(o.url, async client => {
    const streams: StreamDescription[] = []
    let more = false
    for await (const stream of client.admin().listStreams(prefix)) {
      more = streams.length === o.limit
      if (more) break
      streams.push(stream)
    }
    const header = ['STREAM', 'STATE', 'VALUES', 'BYTES', 'CREATED', 'EXPIRES']
    const rows = streams.map(each => [
      each.stream,
      each.state,
      each.values ?? each.endOffset,
      each.bytes,
      new Date(each.createdAt).toISOString(),
      formatExpiry(each),
    ])
    await writeResult(o.format, { streams, more }, formatTable(header, rows))
    if (more) printStderr('there are more streams: raise --limit, or give a longer prefix\n')
  })
}

function formatExpiry({ ttlMs, expiresAt }: StreamDescription): string {
  if (ttlMs !== undefined) return `after ${ttlMs / 1000} s idle`
  return expiresAt === undefined ? 'never' : new Date(expiresAt).toISOString()
}

/** @throws UNKNOWN_TOPIC */
export function deleteStream(name: string, o: GlobalOptions): Promise<void> {
  return withBroker(o.url, async client => {
    const stream = client.stream(name)
    if ((await stream.describe()) === undefined) {
      const details = { topic: streamTopic(name) }
      const hint = 'check the name with `logloom stream list`'
      throw new LogloomError('UNKNOWN_TOPIC', `stream ${name} does not exist`, details, { hint })
    }
    await stream.delete()
    await writeResult(o.format, { stream: name, deleted: true }, `deleted stream ${name}\n`)
  })
}
