// `#queue-member` in browsers. Few pages work on a queue, so that code is a chunk of its own (bundle-chunks.mjs).

import type * as chunk from './member-chunk.ts'

export const loadQueueMember = (): Promise<typeof chunk> => import('./member-chunk.ts')
