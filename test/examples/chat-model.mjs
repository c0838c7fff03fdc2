// A model for examples/chat that the test drives over IPC. It yields each string that it receives, ends at `true`,
// throws at `false`, and reports when it starts and when it is aborted.

import { on } from 'node:events'

export async function* generateReply(prompt, signal) {
  const messages = on(process, 'message', { signal })
  signal.addEventListener('abort', () => process.send(`aborted ${prompt}`))
  process.send(`started ${prompt}`)
  for await (const [chunk] of messages) {
    if (chunk === true) return
    if (chunk === false) throw new Error('a confidential error')
    yield chunk
  }
}
