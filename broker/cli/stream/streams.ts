// Implements `logloom stream list` and `delete`.

import { LogloomError, type StreamDescription } from '../../../client/index.ts'
import { streamTopic } from '../../../wire/streams.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import type { Preview } from '../../../wire/text/previews/preview.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withBroker } from '../base/broker-client.ts'
import type { GlobalOptions } from '../base/options.ts'
import { printStderr, writeResult } from '../base/output.ts'
import { formatTable } from '../base/table.ts'
import { type GuardOptions, guard } from '../preview/guard.ts'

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
export function deleteStream(name: string, o: GuardOptions): Promise<void> {
  return withBroker(o.url, async (client, connection) => {
    const stream = client.stream(name)
    const description = await stream.describe()
    if (description === undefined) {
      const details = { topic: streamTopic(name) }
      const hint = 'check the name with `logloom stream list`'
      throw new LogloomError('UNKNOWN_TOPIC', `stream ${name} does not exist`, details, { hint })
    }
    const change = {
      question: `Delete stream ${name}?`,
      preview: () => previewDeletion(description),
    }
    if (!(await guard(connection, o, change))) return
    await stream.delete()
    await writeResult(o.format, { stream: name, deleted: true }, `deleted stream ${name}\n`)
  })
}

function previewDeletion(description: StreamDescription): Preview {
  const { stream, state, bytes, values = description.endOffset } = description
  return {
    fields: { stream, values, bytes },
    effects: [
      `This deletes the ${state} stream ${stream}: ${pluralize(values, 'value')} (${formatBytes(bytes)}).`,
    ],
    recovery: 'event',
  }
}
