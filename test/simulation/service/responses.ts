// The fields of responses and pushes that the workloads read, as docs/protocol.md specifies them.

import type { Frame } from '../../../wire/frames/frame.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export type Location = TopicPartition & { readonly offset: number }
export type PlainRecord = { offset: number; key: Uint8Array; value: Uint8Array }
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

type Reconfiguration = {
  sealed: { index: number; end: number }
  opened: { index: number; start: number; spec: string }
}
type SignedCheckpoint = { checkpoint: string; key: string; end: number }

interface Responses {
  initProducer: { producerId: number; producerEpoch: number }
  produce: { offset: number; lsn: number }
  publish: { lsn: number; offsets: Location[] }
  fetch: { items: Item[]; next: number; end: number }
  subscribe: { sub: number; offset: number }
  snapshot: { position: number }
  searchRecords: {
    records: (PlainRecord & { partition: number })[]
    gaps: Frame[]
    cursor?: Uint8Array
  }
  createTopic: { topicId: number }
  listTopics: { topics: { topic: string }[] }
  joinGroup: Assignment
  fetchOffsets: { offsets: Location[] }
  listGroups: { groups: { group: string }[] }
  describeGroup: { members: Frame[]; partitions: (TopicPartition & Frame)[] }
  shareFetch: {
    records: (TopicPartition & {
      acquired: [offset: number, count: number, deliveries: number][]
      items: Item[]
    })[]
  }
  shareAcknowledge: { refused: (Location & { count: number })[] }
  describeLog: {
    applied: number
    stale?: string
    segments: { index: number; start: number; end: number | null }[]
  }
  switchLog: Reconfiguration
  sealLog: Reconfiguration
  trimLog: { trim: number }
  listConnections: { connections: { id: number; client: string }[] }
  listTokens: { tokens: { tokenId: string }[] }
  mintToken: { token: string }
  openSnapshot: { snapshot: string; position: number; pages: number; nextProducerId: number }
  readSnapshot: { kind: string; page: Uint8Array }
  describeRestore: { topics: { index: number; next: Uint8Array }[] }
  lookup: { rows: { key: Uint8Array; value: Uint8Array; revision: number }[] }
  fetchCheckpoint: SignedCheckpoint
  resetOrigin: SignedCheckpoint
  fetchTile: { data: Uint8Array }
}

export type Response<Op> = Op extends keyof Responses ? Responses[Op] : Frame
