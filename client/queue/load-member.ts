// `#queue-member` outside browsers, where the size of the code does not matter.

import { QueueMember } from './queue-member.ts'

export const loadQueueMember = (): Promise<typeof QueueMember> => Promise.resolve(QueueMember)
