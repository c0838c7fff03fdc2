// Maps each service operation to the parser of its request frame. A missing field or a wrong type is INVALID_REQUEST.

import { optBin, optBool, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { NoParams, Requests } from '../../service/requests.ts'
import * as administration from './administration.ts'
import { groupOf, producerOf } from './fields.ts'
import * as groups from './groups.ts'
import * as records from './records.ts'
import * as shareGroups from './share-groups.ts'

type Parsers = { readonly [Op in keyof Requests]: (frame: Frame) => Requests[Op] }

const noFields = (): NoParams => undefined

export const parsers: Parsers = {
  produce: records.produce,
  publish: records.publish,
  fetch: records.fetch,
  searchRecords: records.searchRecords,
  decodeRecords: records.decodeRecords,
  listOffsets: records.listOffsets,
  initProducer: administration.initProducer,
  createTopic: administration.createTopic,
  deleteTopic: administration.deleteTopic,
  alterTopic: administration.alterTopic,
  deleteRecords: administration.deleteRecords,
  listTopics: noFields,
  describeTopic: administration.describeTopic,
  joinGroup: groups.joinGroup,
  leaveGroup: groups.leaveGroup,
  releasePartitions: groups.releasePartitions,
  commitOffsets: groups.commit,
  fetchOffsets: groupOf,
  openShareGroup: shareGroups.openShareGroup,
  shareFetch: shareGroups.shareFetch,
  shareAcknowledge: shareGroups.acknowledge,
  leaveShareGroup: shareGroups.leaveShareGroup,
  listGroups: groups.listGroups,
  describeGroup: groupOf,
  resetOffsets: groups.resetOffsets,
  deleteGroup: groupOf,
  describeLog: noFields,
  snapshot: noFields,
  openSnapshot: administration.openSnapshot,
  readSnapshot: administration.readSnapshot,
  renewSnapshot: administration.renewSnapshot,
  closeSnapshot: frame => ({ snapshot: str(frame, 'snapshot') }),
  restoreTopic: administration.restoreTopic,
  restoreBatches: administration.restoreBatches,
  restoreState: administration.restoreState,
  finishRestore: frame => ({ restore: str(frame, 'restore'), topics: uint(frame, 'topics') }),
  dropRestore: frame => ({ restore: str(frame, 'restore') }),
  describeRestore: frame => ({
    restore: optStr(frame, 'restore'),
    from: optUint(frame, 'from'),
    application: optStr(frame, 'application'),
    page: optBin(frame, 'page'),
  }),
  switchLog: frame => ({
    spec: str(frame, 'spec'),
    expectedIndex: optUint(frame, 'expectedIndex'),
  }),
  checkSwitch: frame => ({ spec: str(frame, 'spec') }),
  describeLoad: frame => ({ since: optUint(frame, 'since') }),
  sealLog: noFields,
  confirmTime: frame => ({ time: uint(frame, 'time') }),
  moveSegment: frame => ({ index: uint(frame, 'index'), spec: str(frame, 'spec') }),
  drainLogDir: frame => ({ dir: str(frame, 'dir'), node: optStr(frame, 'node') }),
  trimLog: frame => ({ lsn: uint(frame, 'lsn'), force: optBool(frame, 'force') }),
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
  createToken: administration.createToken,
  listTokens: frame => ({ after: optStr(frame, 'after'), limit: optUint(frame, 'limit') }),
  revokeSubject: frame => ({
    subject: str(frame, 'subject'),
    minter: optStr(frame, 'minter'),
    jwtLifetimeMs: optUint(frame, 'jwtLifetimeMs'),
  }),
  revokeToken: frame => ({ tokenId: str(frame, 'tokenId'), producer: producerOf(frame) }),
  createAcls: administration.createAcls,
  deleteAcls: administration.deleteAcls,
  listAcls: administration.listAcls,
  setQuota: administration.setQuota,
  listQuotas: noFields,
  setClientQuota: administration.setClientQuota,
  listClientQuotas: noFields,
  setScramCredential: administration.setScramCredential,
  listScramCredentials: noFields,
  health: noFields,
  ping: noFields,
}
