// `#queue-member` in browsers. Few pages work on a queue, so that code is a chunk of its own (bundle-chunks.mjs).

import type { QueueMember } from './queue-member.ts'

export async function loadQueueMember(): Promise<typeof QueueMember> {
  return (await import('./queue-member.ts')).QueueMember
}
