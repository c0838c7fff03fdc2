// `#queue-member` outside browsers, where the size of the code does not matter.

import * as chunk from './member-chunk.ts'

export const loadQueueMember = (): Promise<typeof chunk> => Promise.resolve(chunk)
