// Drives Redis Streams through node-redis: XADD, which the library pipelines within a tick, and paged XREAD.

import { createClient, RESP_TYPES } from 'redis'
import { recordSource } from '../records.ts'
import type { Driver } from './driver.ts'

const pageRecords = 1000
const pageBytes = 1 << 20

export async function redisDriver(url: string): Promise<Driver> {
  const client = createClient({ url })
  await client.connect()
  const bytes = client.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer })
  return {
    sender: ({ topic, records }) => {
      const next = recordSource(records)
      return { records: 1, send: () => client.xAdd(topic, '*', { value: next().value as Buffer }) }
    },
    create: async () => {
      // The first XADD creates the stream.
    },
    drop: async stream => {
      await client.unlink(stream)
    },
    read: async (stream, records) => {
      let read = 0
      let id = '0'
      let count = 100
      while (read < records) {
        const response = (await bytes.xRead({ key: stream, id }, { COUNT: count })) as unknown as
          | readonly {
              readonly messages: readonly {
                readonly id: Buffer
                readonly message: Readonly<Record<string, Buffer>>
              }[]
            }[]
          | null
        const messages = response?.[0]?.messages ?? []
        const last = messages.at(-1)
        if (last === undefined) throw new Error(`received ${read} of ${records} records`)
        for (const { message } of messages) if (message['value'] !== undefined) read++
        id = last.id.toString()
        // Pages of about a megabyte.
        const size = last.message['value']?.length ?? 1
        count = Math.min(pageRecords * 10, Math.max(1, Math.floor(pageBytes / size)))
      }
    },
  }
}
