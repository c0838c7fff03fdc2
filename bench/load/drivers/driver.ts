// The interface between the load generator and one system's client library. A driver implements what its scenarios
// need. An error in the background, such as a failed consumer, is left unhandled, so that it ends the generator.

import type { Load } from '../load.ts'

export interface Driver {
  /**
   * Producers outlive their senders, so that a load does not pay for a new connection or producer id.
   * @param position the index of the target, which offsets the round-robin over partitions
   * @param producer the index among the load's `producers`
   */
  sender(load: Load, position: number, producer: number): Sender
  /** Creates an empty topic, or the system's equivalent. */
  create?(topic: string, partitions: number): Promise<void>
  drop?(topic: string): Promise<void>
  /** Iterates over the first records of a topic, as an application would. `json` parses and checks events. */
  read?(topic: string, records: number, as: 'bytes' | 'json'): Promise<void>
  /** Reads the bytes of a topic from its start to its end, on new connections. @returns the number of records */
  replay?(replay: Replay): Promise<number>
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
  /** By default, all partitions. */
  readonly partition?: number
  /** A new consumer group reads the topic, until it has received its `records`. */
  readonly group?: { readonly members: number; readonly records: number }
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
