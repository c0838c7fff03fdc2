// Maps each service operation to the parser of its request frame. A missing field or a wrong type is INVALID_REQUEST.

import { optBin, optBool, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { NoParams } from '../../service/requests.ts'
import { adminParsers } from './administration.ts'
import { groupOf, type Parsers, producerOf } from './fields.ts'
import { groupParsers } from './groups.ts'
import { historyParsers } from './history.ts'
import { mirrorChangeOf } from './mirror.ts'
import * as records from './records.ts'
import { shareGroupParsers } from './share-groups.ts'

const noFields = (): NoParams => undefined

export const parsers: Parsers = {
  ...adminParsers,
  ...historyParsers,
  ...groupParsers,
  ...shareGroupParsers,
  produce: records.produce,
  publish: records.publish,
  publishIdempotent: records.publishIdempotent,
  fetch: records.fetch,
  fetchMany: records.fetchMany,
  searchRecords: records.searchRecords,
  decodeRecords: records.decodeRecords,
  listOffsets: records.listOffsets,
  listTopics: noFields,
  fetchOffsets: groupOf,
  describeGroup: groupOf,
  describeFailures: groupOf,
  deleteGroup: groupOf,
  describeLog: noFields,
  snapshot: noFields,
  closeSnapshot: frame => ({ snapshot: str(frame, 'snapshot') }),
  finishRestore: frame => ({
    restore: str(frame, 'restore'),
    topics: uint(frame, 'topics'),
    offsetJump: optUint(frame, 'offsetJump'),
    asOfTime: optUint(frame, 'asOfTime'),
    snapshotTime: optUint(frame, 'snapshotTime'),
    isPartial: optBool(frame, 'isPartial'),
  }),
  dropRestore: frame => ({ restore: str(frame, 'restore') }),
  describeRestore: frame => ({
    restore: optStr(frame, 'restore'),
    from: optUint(frame, 'from'),
    application: optStr(frame, 'application'),
    offsetJump: optUint(frame, 'offsetJump'),
    page: optBin(frame, 'page'),
  }),
  switchLog: frame => ({
    spec: str(frame, 'spec'),
    expectedIndex: optUint(frame, 'expectedIndex'),
    measureSeconds: optUint(frame, 'measureSeconds'),
  }),
  checkSwitch: frame => ({ spec: str(frame, 'spec') }),
  describeLoad: frame => ({ since: optUint(frame, 'since') }),
  adviseLog: noFields,
  sealLog: noFields,
  changeMirror: mirrorChangeOf,
  confirmTime: frame => ({ time: uint(frame, 'time') }),
  moveSegment: frame => ({ index: uint(frame, 'index'), spec: str(frame, 'spec') }),
  drainLogDir: frame => ({ dir: str(frame, 'dir'), node: optStr(frame, 'node') }),
  trimLog: frame => ({
    lsn: uint(frame, 'lsn'),
    force: optBool(frame, 'force'),
    cutHistory: optBool(frame, 'cutHistory'),
  }),
  retirePrefix: frame => ({ spec: str(frame, 'spec') }),
  verifyLog: noFields,
  describeCluster: noFields,
  describeBroker: noFields,
  listConnections: frame => ({ limit: optUint(frame, 'limit') }),
  closeConnection: frame => ({ connection: uint(frame, 'connection') }),
  listTransactions: frame => ({ limit: optUint(frame, 'limit') }),
  abortTransaction: frame => ({ transaction: uint(frame, 'transaction') }),
  addNode: frame => ({ node: str(frame, 'node'), peerUrl: str(frame, 'peerUrl') }),
  drainNode: frame => ({ node: str(frame, 'node'), cancel: optBool(frame, 'cancel') }),
  describeDrain: frame => ({ node: str(frame, 'node') }),
  removeNode: frame => ({ node: str(frame, 'node'), force: optBool(frame, 'force') }),
  listTokens: frame => ({ after: optStr(frame, 'after'), limit: optUint(frame, 'limit') }),
  revokeSubject: frame => ({
    subject: str(frame, 'subject'),
    minter: optStr(frame, 'minter'),
    jwtLifetimeMs: optUint(frame, 'jwtLifetimeMs'),
  }),
  revokeToken: frame => ({ tokenId: str(frame, 'tokenId'), producer: producerOf(frame) }),
  listQuotas: noFields,
  listClientQuotas: noFields,
  listScramCredentials: noFields,
  health: noFields,
  ping: noFields,
}
