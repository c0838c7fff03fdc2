// The protocol's response types, with the fields that the SDK's types leave open or lack.

import type { WireError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { JobDescription, JobEntry } from '../../../wire/jobs.ts'
import type { Responses } from '../../../wire/responses/responses.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export type Location = TopicPartition & { readonly offset: number }
export type PlainRecord = { offset: number; key: Uint8Array | null; value: Uint8Array }
export type Item =
  | PlainRecord
  | { offset: number; timestamp: number; batch: Uint8Array }
  | { offset: number; next: number; gap: string }

export type Claim = TopicPartition & { generation: number }
export type Assignment = {
  revision: number
  after?: number
  assigned: (Claim & { offset: number | null })[]
  revoking: Claim[]
  gone?: Claim[]
}

type SignedCheckpoint = { checkpoint: string; key: string; end: number }

interface Refined {
  produceMany: { offsets: number[]; results: { from: number; lsn: number; error?: WireError }[] }
  fetch: { items: Item[]; next: number; end: number }
  fetchMany: { results: { partition: number; next: number; page: Uint8Array }[] }
  subscribe: { sub: number; offset: number }
  subscribeMany: { sub: number }
  searchRecords: {
    records: (PlainRecord & { partition: number })[]
    gaps: Frame[]
    cursor?: Uint8Array
  }
  joinGroup: Assignment
  shareFetch: {
    records: (TopicPartition & {
      topicId: number
      acquired: [offset: number, count: number, deliveries: number][]
      items: Item[]
    })[]
  }
  openSnapshot: { snapshot: string; position: number; pages: number; nextProducerId: number }
  openPastSnapshot: Refined['openSnapshot'] & {
    index: number
    time: number
    progress?: Frame
  }
  readPastBatches: Refined['fetchMany']
  readSnapshot: { kind: string; page: Uint8Array }
  describeRestore: {
    topics: {
      index: number
      next: Uint8Array
      ranges?: Uint8Array
      source?: { leaderEpochs: Uint8Array; copiedAt: number }
    }[]
    restores: { restore: string }[]
  }
  readImport: { start: number; next: number; items: Uint8Array }
  lookup: { rows: { key: Uint8Array; value: Uint8Array; revision: number }[] }
  fetchCheckpoint: SignedCheckpoint
  resetOrigin: SignedCheckpoint
  fetchTile: { data: Uint8Array }
  commitJobs: Responses['publish'] & { jobs: boolean[] }
  getJobs: { jobs: (JobDescription | null)[] }
  listJobs: { jobs: JobEntry[]; cursor?: string }
  retryJobs: { count: number }
  clearJobs: { count: number; cursor?: object }
  removeFinishedJobs: { count: number; cursor?: object }
  discardJobs: { count: number }
}

export type Response<Op> = Op extends keyof Refined
  ? Refined[Op]
  : Op extends keyof Responses
    ? Responses[Op]
    : Frame
