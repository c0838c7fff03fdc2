// The names of the resources that fixture.ts creates, and which of them an operation uses.

export interface Names {
  readonly topic: string
  readonly group: string
  readonly queue: string
  readonly table: string
  readonly stream: string
  readonly jobs: string
  readonly znode: string
}

/** Resources with much data. Hundreds of smaller topics and groups have these names with the suffix `-1`, `-2`, …. */
export const large: Names = {
  topic: 'feed',
  group: 'readers',
  queue: 'queue',
  table: 'rows',
  stream: 'answer',
  jobs: 'mail',
  znode: '/large',
}

/** Resources that requests may change. */
export const scratch: Names = {
  topic: 'scratch',
  group: 'scratch-readers',
  queue: 'scratch-queue',
  table: 'scratch-rows',
  stream: 'scratch-answer',
  jobs: 'scratch-mail',
  znode: '/scratch',
}

/** Resources that requests may delete, so that the writes to {@link scratch} still reach their handlers. */
const disposable = Object.fromEntries(
  Object.entries(scratch).map(([kind, name]) => [kind, `${name}.old`]),
) as unknown as Names

export const verifiableTopic = 'ledger'
export const transactionalId = 'transaction'
export const rowKey = 'key'
/** The size of the records, values and bodies that the samples write. */
export const payloadBytes = 900_000
export const largeSchema = JSON.stringify({
  type: 'fixed',
  name: 'F',
  size: 1,
  doc: 'x'.repeat(200_000),
})
/** The principal of the clients that overload the broker. It has full access. */
export const principal = 'User:overload'

const deletes = /^(delete|remove|clear|discard|drop)|^OffsetDelete/i
const writes =
  /^(produce|publish|append|create|alter|incremental|reset|retry|set(?!Watches)|put |post |commit$|commitJobs|multi$|\w*Txn)/i

/** Chooses by the verb in an operation's name. */
export function namesFor(operation: string): Names {
  if (deletes.test(operation)) return disposable
  return writes.test(operation) ? scratch : large
}
