// Describes a load: where it goes, which records it sends, and when. These types are JSON, and cross the boundary
// between a scenario and its load generator process.

import type { ProducerOptions } from '../../client/index.ts'

/** A server, and the driver that connects to it. */
export type Target =
  /** `checkout` is a built checkout whose SDK is used instead of this build's. */
  | { readonly driver: 'sdk'; readonly url: string; readonly checkout?: string | undefined }
  | {
      readonly driver: 'kafka' | 'nats-websocket' | 'subscriptions' | 'event-stream' | 'pages'
      readonly url: string
    }
  | {
      readonly driver: 'jobs'
      readonly url: string
      readonly lockMs: number
    }
  | FramesTarget

/** Receives pre-encoded produce requests, so that the client costs as little as possible. */
export interface FramesTarget {
  readonly driver: 'frames'
  readonly url: string
  /** Also masks the WebSocket frames in advance. It does not support TLS. */
  readonly isPremasked?: boolean
  readonly token?: string
  /** CA certificate (PEM) of a broker with TLS. */
  readonly caFile?: string
}

export type Records =
  /** About 200 B of JSON. An `event` has a key, and the client serializes it; an `event-text` is a string. */
  | { readonly value: 'event' | 'event-text' }
  | {
      /** All records share one buffer or string. */
      readonly value: 'bytes' | 'text'
      readonly bytes: number
      /** Default: no keys. */
      readonly keys?: 'sequential' | 'cyclic' | 'random' | undefined
    }

/** Each caller waits for its ack, and then sends again. */
export interface ClosedLoop {
  readonly kind: 'closed'
  /** For each target. */
  readonly callers: number
  /** A pause after each call. */
  readonly pauseMs?: number
}

/** Open loop: sends each call when it is due, to the targets in turn, regardless of outstanding acks. */
export interface Paced {
  readonly kind: 'paced'
  readonly perSecond: number
  /** Poisson arrivals instead of even ones. */
  readonly isRandom?: boolean
  /** By default, latency counts from when a call was due, to avoid coordinated omission. */
  readonly isTimedFromSend?: boolean
}

/** Keeps the buffer of the SDK's producer full. */
export interface FullBuffer {
  readonly kind: 'full-buffer'
  /** `send` observes each record's ack. The records of `enqueue` count as acked after the final flush. */
  readonly method: 'send' | 'enqueue'
  /** When to await `ready()`: before each record, once `maxInflightBytes` is reached, or never. */
  readonly ready: 'always' | 'when-full' | 'never'
  /** Records between two checks of the time. Default: 100. */
  readonly stepRecords?: number | undefined
  /** Waits for the acks after each step, or yields to the event loop. Default: neither. */
  readonly afterStep?: 'flush' | 'yield'
}

export type Shape = ClosedLoop | Paced | FullBuffer

export type ProducerSettings = Pick<
  ProducerOptions,
  'acks' | 'lingerMs' | 'batchSize' | 'maxInflightBytes'
>

export interface Load {
  readonly topic: string
  readonly records: Records
  readonly shape: Shape
  /** Records per call of the client's batch method. Default: one record per call of its plain `send`. */
  readonly batchRecords?: number
  /** Calls go to this many partitions round-robin. Default: the client chooses. */
  readonly partitions?: number | undefined
  /** Default: the client's defaults. Drivers other than the SDK's use only `acks`. */
  readonly producer?: ProducerSettings
  /** Each call sends through this many producers at once. Default: 1. */
  readonly producers?: number
  /** The index of the only target to send to. Default: all. */
  readonly target?: number
  /** A call also waits until the generator's group or subscribers have received its records. */
  readonly awaitsDelivery?: boolean
  /** Counts failed calls. By default, the first one ends the generator. */
  readonly countsErrors?: boolean
  /** Fills {@link LoadResult.timeline}. */
  readonly hasTimeline?: boolean
}

/** No call starts after this time, or once this many records have been sent. */
export type Limit = { readonly seconds: number } | { readonly records: number }

/** In ms. */
export interface Latency {
  readonly p50: number
  readonly p99: number
  readonly max: number
}

export interface LoadResult {
  /** Acked or received. */
  readonly records: number
  readonly calls: number
  readonly seconds: number
  /** CPU time of the generator's threads. */
  readonly cpuMs: number
  /** Latency of one call, for closed-loop and paced loads with at least one ack. */
  readonly latency?: Latency | undefined
  /** Failed calls. */
  readonly errors: number
  readonly firstError?: string | undefined
  /** Records acked in each millisecond of {@link epochMs} that had acks, in order. */
  readonly timeline: readonly (readonly [ms: number, records: number])[]
}

/** Minimal WebSocket clients that tail a topic, each on its own connection. */
export interface Subscribers {
  readonly protocol: 'logloom' | 'nats'
  /** The partitions are divided among these. */
  readonly urls: readonly string[]
  readonly topic: string
  readonly count: number
  /** Subscribers take this many partitions round-robin, one each. Default: 1. */
  readonly partitions?: number
  /** Counts events by searching the raw messages, for `awaitsDelivery`. By default they count bytes. */
  readonly countsEvents?: boolean
}

/** A monotonic time that the processes of one machine share. */
export const epochMs = (): number => performance.timeOrigin + performance.now()
