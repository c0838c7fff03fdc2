// Counts records by key in tumbling windows. Usage: sdk-worker.js URL WINDOW-MS
//
// A line `INPUT NAME EMIT` on stdin starts a count with the group and the output topic NAME, and the next line stops
// it. The worker prints `begun` at its first record, and `stopped` at the end.

import { createInterface } from 'node:readline'
import { aggregate, connect } from '../../client/index.ts'

const [url = '', windowMs] = process.argv.slice(2)
const client = await connect(url)
const commands = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
for await (const line of commands) {
  const [topics = '', name = '', emit] = line.split(' ')
  const stop = new AbortController()
  void commands.next().then(() => stop.abort())
  let hasBegun = false
  await aggregate(client, {
    groupId: name,
    groupInstanceId: 'worker',
    topics,
    window: { type: 'tumbling', sizeMs: Number(windowMs) },
    graceMs: 0,
    initial: () => 0,
    reduce: count => {
      if (!hasBegun) process.stdout.write('begun\n')
      hasBegun = true
      return count + 1
    },
    emit: emit as 'close' | 'update',
    output: name,
    signal: stop.signal,
  })
  process.stdout.write('stopped\n')
}
await client.close()
