// The interface between the load generator and one system's client library. A driver implements what its scenarios
// need. An error in the background, such as a failed consumer, is left unhandled, so that it ends the generator.

import type { Load } from '../load.ts'
import type { Tally } from '../tally.ts'

export interface Driver {
  /**
   * Producers outlive their senders, so that a load does not pay for a new connection or producer id.
   * @param position the index of the target, which offsets the round-robin over partitions
   * @param producer the index among the load's `producers`
   */
  readonly sender?: (load: Load, position: number, producer: number) => Sender
  /** Creates an empty topic, or the system's equivalent. */
  create?(topic: string, partitions: number): Promise<void>
  /** Iterates over the first records of a topic, as an application would. `json` parses and checks events. */
  read?(topic: string, records: number, as: 'bytes' | 'json'): Promise<void>
  /**
   * Reads a topic from its start on new connections, and adds its records to `tally`.
   * @returns a function that closes the connections
   */
  replay?(replay: Replay, tally: Tally): Promise<() => Promise<unknown>>
  /**
   * Reads a topic from its start in a new consumer group, and passes each parsed value to an async handler.
   * @returns a function that leaves the group
   */
  join?(topic: string, handle: (value: unknown) => Promise<void>): Promise<() => Promise<void>>
  /** Runs one worker until the server has recorded `jobs` jobs as completed. */
  work?(
    topic: string,
    jobs: number,
    concurrency: number,
    handle: (value: unknown) => Promise<void> | undefined,
  ): Promise<void>
}

export interface Replay {
  readonly topic: string
  /** The topic's partition count. */
  readonly partitions: number
  /** By default, all partitions. */
  readonly partition?: number
  /** The replay may stop once it has this many. */
  readonly records: number
  /** Instead of its plain reader, the SDK uses a new consumer group of this size, or an SQL query. */
  readonly via?: { readonly members: number } | 'sql'
}

export function partitionsOf({ partition, partitions }: Replay): readonly number[] {
  return partition === undefined ? Array.from({ length: partitions }, (_, i) => i) : [partition]
}

/** Creates and sends the records of one load. */
export interface Sender {
  /** Records per call. */
  readonly records: number
  /** Makes one call, and resolves on its ack. */
  send(): Promise<unknown>
  readonly buffer?: ProducerBuffer
}

export interface ProducerBuffer {
  /** Adds one record, without observing its ack. */
  enqueue(): void
  isFull(): boolean
  ready(): Promise<void>
  /** @throws if any enqueued record has failed */
  flush(): Promise<void>
}
