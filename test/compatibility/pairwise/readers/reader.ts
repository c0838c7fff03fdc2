// The types and helpers of the "reader" dimension.

import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import type { Contract } from '../model.ts'
import type { Outcome } from '../outcome.ts'
import type { Row } from '../pairwise.ts'
import type { TestBroker } from '../test-broker.ts'

/** The read of one case. Its group has the name of its topic. */
export interface Read {
  readonly broker: TestBroker
  readonly topic: string
  /** The offset to start at in partition 0. Other partitions are read from their beginning. */
  readonly from: number
  readonly partitions: number
  /** The log position for `asOf`. */
  readonly position: number
  /** Collects the records and gaps. */
  readonly seen: Outcome
  /** Aborted when a reader that follows has seen the last record. */
  readonly signal: AbortSignal
}

export interface Reader extends Row, Contract {
  /** Stores the starting offset on the broker, before the step. */
  readonly prepare?: (read: Read) => Promise<void>
  /** Reads to the current end or, if it follows, until the signal aborts. @throws the error that ends the read */
  readonly read: (read: Read) => Promise<void>
  /** What it follows instead of stopping at the end: new records, or new partitions too. */
  readonly follows?: 'records' | 'partitions'
  /** Too slow for the quick suite. */
  readonly isSlow?: true
}

/** The reports of a reader that exposes all gap types. */
export const allGaps = { trimmed: 'gap', compacted: 'gap', aborted: 'gap', lost: 'gap' } as const

/** Commits the starting offset for a consumer group. */
export async function prepareGroup({ broker, from, topic }: Read): Promise<void> {
  await broker.client.admin().resetOffsets(topic, { to: from, topics: [topic] })
}

/** Creates a share group at the starting offset. */
export async function prepareQueue(read: Read): Promise<void> {
  const fields = { group: read.topic, topics: [read.topic] }
  await connected(read.broker.running.url, to => to.call('openShareGroup', fields))
  await prepareGroup(read)
}

/** Resolves when the reader should stop. */
export function stopped({ signal }: Read): Promise<void> {
  return new Promise(resolve => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve())
  })
}
