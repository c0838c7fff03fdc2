// The parts of a queue that browsers load on demand.

export { QueueMember } from './queue-member.ts'
export { runHandlers } from './run-handlers.ts'
