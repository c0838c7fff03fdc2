// Memory for responses whose size depends on the state, such as listings. A request of a few bytes can ask for a row
// for each partition, so the rows are counted, and their memory is reserved, before the response is built. The counts
// are estimates from this broker's current state.

import type { ApplicationContext } from './application-context.ts'
import type { Call, Caller } from './caller.ts'
import type { HandlerContext } from './context.ts'

/** A row as objects and as bytes, while it is encoded. */
export const rowBytes = 256
/** Smaller responses need no reservation, so that most requests never wait for one. */
export const unreservedRowsMax = 64

type Context = Pick<HandlerContext, 'broker'>

/** Returns undefined if the response may be built now, otherwise a promise. */
export function reserveRows(
  { output }: Pick<Caller, 'output'>,
  call: Call,
  rows: number,
): Promise<void> | undefined {
  return rows <= unreservedRowsMax ? undefined : output.reserve(call, Math.ceil(rows) * rowBytes)
}

export function sumRows<T>(items: Iterable<T>, rowsOf: (item: T) => number = () => 1): number {
  let rows = 0
  for (const item of items) rows += rowsOf(item)
  return rows
}

/** A row with a name or another text, which may be long. */
export function textRows({ length }: { readonly length: number }): number {
  return 1 + length / rowBytes
}

export function allTopicRows({ broker }: ApplicationContext): number {
  return sumRows(broker.topics())
}

export function allPartitionRows({ broker }: Context): number {
  return sumRows(broker.topics(), ({ partitions }) => 1 + partitions.length)
}

export function partitionRows({ broker }: Context, topic: string): number {
  return 1 + (broker.topicByName(topic)?.partitions.length ?? 0)
}

export function allGroupRows({ broker }: Context): number {
  const nameRows = ({ name }: { readonly name: string }): number => textRows(name)
  return sumRows(broker.groups(), nameRows) + sumRows(broker.shareGroups(), nameRows)
}

/** The members of a group or queue, with their subscriptions and assignments. */
export function memberRows({ broker }: Context, name: string): number {
  const { claims, classic, members } = broker.group(name) ?? {}
  return (
    1 +
    (claims?.size ?? broker.shareGroup(name)?.partitions.size ?? 0) +
    sumRows(members?.values() ?? [], ({ topics }) => 1 + topics.length) +
    sumRows(
      classic?.members.values() ?? [],
      each => textRows(each.subscription) + textRows(each.assignment),
    )
  )
}

export function offsetRows({ broker }: Context, name: string): number {
  return sumRows(broker.group(name)?.offsets.values() ?? [], offsets =>
    sumRows(offsets.values(), ({ metadata }) => textRows(metadata ?? '')),
  )
}

export function aclRows({ broker }: Context): number {
  return sumRows(
    broker.security.acls(),
    ({ name, principal }) => textRows(name) + textRows(principal),
  )
}

export function quotaRows({ broker: { security } }: Context): number {
  return sumRows(security.quotas()) + security.clientQuotaCount
}

export function scramRows({ broker }: Context): number {
  return sumRows(broker.security.scramCredentials())
}
