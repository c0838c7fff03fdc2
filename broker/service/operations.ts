// The table of service operations, with the authorization rule and handler of each. The protocol adapters map their
// requests to these; protocol.md describes them.

import type { Frame } from '../../wire/frames/frame.ts'
import type { Api } from '../load/stats.ts'
import type { AclOperation } from '../security/grant.ts'
import { closeConnection, describeBroker, listConnections } from './admin/describe-broker.ts'
import { drainLogDir } from './admin/drain-log-dir.ts'
import {
  addNode,
  checkSwitch,
  confirmTime,
  describeCluster,
  describeDrain,
  describeLoad,
  describeLog,
  drainNode,
  health,
  moveSegment,
  removeNode,
  sealLog,
  snapshot,
  switchLog,
  trimLog,
  verifyLog,
} from './admin/log-admin.ts'
import { revokeSubject } from './admin/revoke-subject.ts'
import {
  createAcls,
  createToken,
  deleteAcls,
  listAcls,
  listClientQuotas,
  listQuotas,
  listScramCredentials,
  listTokens,
  revokeToken,
  setClientQuota,
  setQuota,
  setScramCredential,
} from './admin/security-admin.ts'
import {
  closeSnapshot,
  describeRestore,
  dropRestore,
  finishRestore,
  openSnapshot,
  readSnapshot,
  renewSnapshot,
  restoreBatches,
  restoreState,
  restoreTopic,
} from './admin/snapshots.ts'
import {
  alterTopic,
  createTopic,
  deleteRecords,
  deleteTopic,
  describeTopic,
  initProducer,
  listOffsets,
  listTopics,
} from './admin/topic-admin.ts'
import type { Call, Caller, MemberCaller } from './caller.ts'
import type { ServiceContext } from './context.ts'
import { describeGroup, listGroups, resetOffsets } from './groups/group-admin.ts'
import {
  commitOffsets,
  deleteGroup,
  fetchOffsets,
  joinGroup,
  leaveGroup,
  releasePartitions,
} from './groups/groups.ts'
import {
  anyPrincipal,
  group,
  mayAcknowledge,
  mayAlterTopic,
  mayCommit,
  mayFetch,
  mayJoin,
  mayProduce,
  mayPublish,
  mayReset,
  mayShareConsume,
  type Rule,
  topic,
} from './permissions.ts'
import { decodeRecords } from './read/decode-records.ts'
import { fetch } from './read/fetch.ts'
import { searchRecords } from './read/search/search-records.ts'
import type { Requests } from './requests.ts'
import type { HandlerResponse } from './responses.ts'
import { leaveShareGroup, openShareGroup, shareAcknowledge } from './share/share.ts'
import { shareFetch } from './share/share-fetch.ts'
import { produce } from './write/produce.ts'
import { publish } from './write/publish.ts'
import { abortTransaction, listTransactions } from './write/transactions.ts'

export type Handler<R, C extends Caller = Caller, T = Frame, Context = ServiceContext> = (
  context: Context,
  request: R,
  caller: C,
  call: Call,
) => T | Promise<T>

export interface Operation<R, C extends Caller = Caller, T = Frame, Context = ServiceContext> {
  /** Category for metrics and admission control. Under overload, `produce` is shed. */
  readonly api: Api
  /** A cluster permission that is checked before the request is even parsed. */
  readonly clusterPermission?: AclOperation
  readonly rule: Rule<R>
  readonly handle: Handler<R, C, T, Context>
  /** For `produce`. A request without records is never shed: it frees resources, or only reads. Default: true. */
  readonly hasRecords?: (request: R) => boolean
  /**
   * True if a large response may be encoded across time slices: its order relative to other frames does not matter, and
   * it holds no views of mutable data.
   */
  readonly isListing?: boolean
  /** For an application's `admin` operation that changes something: the request's fields for the audit log. */
  readonly auditedFields?: readonly string[]
}

/** Operations that register the caller as a member of a group. */
type MemberOperation = 'joinGroup' | 'leaveGroup'

/** Operations for any caller. */
export type GeneralOperation = Exclude<keyof Requests, MemberOperation>

type Operations = {
  readonly [Op in keyof Requests]: Operation<
    Requests[Op],
    Op extends MemberOperation ? MemberCaller : Caller,
    Frame & HandlerResponse<Op>
  >
}

const admin = <R, T>(rule: Rule<R>, handle: Handler<R, Caller, T>): Operation<R, Caller, T> => ({
  api: 'admin',
  rule,
  handle,
  isListing: true,
})

const clusterAdmin = <R, T>(
  clusterPermission: AclOperation,
  handle: Handler<R, Caller, T>,
): Operation<R, Caller, T> => ({
  ...admin<R, T>(anyPrincipal, handle),
  clusterPermission,
})

export const operations: Operations = {
  // Both auto-create topics only with the create permission (topic-directory.ts).
  produce: { api: 'produce', rule: mayProduce, handle: produce },
  publish: {
    api: 'produce',
    rule: mayPublish,
    handle: publish,
    hasRecords: ({ batches }) => batches?.length !== 0,
  },
  // The handler checks the transactional id: see producer-owner.ts.
  initProducer: admin(anyPrincipal, initProducer),
  fetch: { api: 'fetch', rule: mayFetch, handle: fetch },
  decodeRecords: { api: 'fetch', rule: topic('read'), handle: decodeRecords, isListing: true },
  searchRecords: { api: 'fetch', rule: topic('read'), handle: searchRecords, isListing: true },
  createTopic: admin((access, request) => access.requireCreate(request.topic), createTopic),
  deleteTopic: admin(topic('delete'), deleteTopic),
  alterTopic: admin(mayAlterTopic, alterTopic),
  deleteRecords: admin(topic('delete'), deleteRecords),
  // Lists only the topics that the caller may describe.
  listTopics: admin(anyPrincipal, listTopics),
  describeTopic: admin(topic('describe'), describeTopic),
  listOffsets: admin(topic('describe'), listOffsets),
  joinGroup: { api: 'group', rule: mayJoin, handle: joinGroup },
  leaveGroup: { api: 'group', rule: group('read'), handle: leaveGroup },
  releasePartitions: { api: 'group', rule: group('read'), handle: releasePartitions },
  commitOffsets: { api: 'group', rule: mayCommit, handle: commitOffsets },
  fetchOffsets: { api: 'group', rule: group('describe'), handle: fetchOffsets, isListing: true },
  openShareGroup: { api: 'group', rule: mayShareConsume, handle: openShareGroup },
  shareFetch: { api: 'fetch', rule: mayShareConsume, handle: shareFetch },
  shareAcknowledge: { api: 'group', rule: mayAcknowledge, handle: shareAcknowledge },
  leaveShareGroup: { api: 'group', rule: group('read'), handle: leaveShareGroup },
  listGroups: admin(anyPrincipal, listGroups),
  describeGroup: admin(group('describe'), describeGroup),
  resetOffsets: admin(mayReset, resetOffsets),
  deleteGroup: admin(group('delete'), deleteGroup),
  describeLog: clusterAdmin('describe', describeLog),
  // Returns only a position. Reading at that position requires permissions on the topic.
  snapshot: { api: 'fetch', rule: anyPrincipal, handle: snapshot },
  // A snapshot contains everything, including the hashes of API keys.
  openSnapshot: clusterAdmin('alter', openSnapshot),
  readSnapshot: clusterAdmin('alter', readSnapshot),
  renewSnapshot: clusterAdmin('alter', renewSnapshot),
  closeSnapshot: clusterAdmin('alter', closeSnapshot),
  restoreTopic: clusterAdmin('alter', restoreTopic),
  restoreBatches: { ...clusterAdmin('alter', restoreBatches), api: 'produce' },
  restoreState: clusterAdmin('alter', restoreState),
  finishRestore: clusterAdmin('alter', finishRestore),
  dropRestore: clusterAdmin('alter', dropRestore),
  describeRestore: clusterAdmin('alter', describeRestore),
  switchLog: clusterAdmin('alter', switchLog),
  checkSwitch: clusterAdmin('alter', checkSwitch),
  describeLoad: clusterAdmin('describe', describeLoad),
  confirmTime: clusterAdmin('alter', confirmTime),
  sealLog: clusterAdmin('alter', sealLog),
  drainLogDir: clusterAdmin('alter', drainLogDir),
  moveSegment: clusterAdmin('alter', moveSegment),
  trimLog: clusterAdmin('alter', trimLog),
  verifyLog: clusterAdmin('alter', verifyLog),
  describeCluster: clusterAdmin('describe', describeCluster),
  describeBroker: clusterAdmin('describe', describeBroker),
  listConnections: clusterAdmin('describe', listConnections),
  closeConnection: clusterAdmin('alter', closeConnection),
  listTransactions: clusterAdmin('describe', listTransactions),
  abortTransaction: clusterAdmin('clusterAction', abortTransaction),
  addNode: clusterAdmin('alter', addNode),
  drainNode: clusterAdmin('alter', drainNode),
  describeDrain: clusterAdmin('describe', describeDrain),
  removeNode: clusterAdmin('alter', removeNode),
  createToken: clusterAdmin('alter', createToken),
  listTokens: clusterAdmin('describe', listTokens),
  revokeToken: clusterAdmin('alter', revokeToken),
  // The handler checks that the caller is the minter or an administrator.
  revokeSubject: admin(anyPrincipal, revokeSubject),
  createAcls: clusterAdmin('alter', createAcls),
  deleteAcls: clusterAdmin('alter', deleteAcls),
  listAcls: clusterAdmin('describe', listAcls),
  setQuota: clusterAdmin('alterConfigs', setQuota),
  listQuotas: clusterAdmin('describeConfigs', listQuotas),
  setClientQuota: clusterAdmin('alterConfigs', setClientQuota),
  listClientQuotas: clusterAdmin('describeConfigs', listClientQuotas),
  setScramCredential: clusterAdmin('alter', setScramCredential),
  listScramCredentials: clusterAdmin('describe', listScramCredentials),
  health: admin(anyPrincipal, health),
  ping: admin(anyPrincipal, () => ({})),
}
