// The table of service operations, with the authorization rule and handler of each. The protocol adapters map their
// requests to these; protocol.md describes them.

import type { Frame } from '../../wire/frames/frame.ts'
import type { Api } from '../core/load/apis.ts'
import type { AclOperation } from '../core/security/grant.ts'
import {
  closeConnection,
  connectionsListedMax,
  describeBroker,
  listConnections,
} from './admin/describe-broker.ts'
import { drainLogDir } from './admin/drain-log-dir.ts'
import { createTopicAsRequested } from './admin/existing-topic.ts'
import * as imports from './admin/imports.ts'
import * as logAdmin from './admin/log-admin.ts'
import { revokeSubject } from './admin/revoke-subject.ts'
import * as securityAdmin from './admin/security-admin.ts'
import * as snapshots from './admin/snapshots.ts'
import * as topicAdmin from './admin/topic-admin.ts'
import type { Caller, MemberCaller } from './caller.ts'
import type { Handler, ServiceContext } from './context.ts'
import { deleteOffsets } from './groups/delete-offsets.ts'
import { describeFailures, reportFailures } from './groups/failure-reports.ts'
import { describeGroup, listGroups, resetOffsets } from './groups/group-admin.ts'
import * as groups from './groups/groups.ts'
import {
  anyPrincipal,
  group,
  mayAcknowledge,
  mayAlterTopic,
  mayCommit,
  mayDeleteOffsets,
  mayFetch,
  mayJoin,
  mayPublish,
  mayReset,
  mayShareConsume,
  type Rule,
  topic,
} from './permissions.ts'
import { findPosition } from './read/as-of.ts'
import { decodeRecords } from './read/decode-records.ts'
import { fetchMany } from './read/fetch-many.ts'
import { fetchMatching } from './read/filter/fetch-filtered.ts'
import { searchRecords } from './read/search/search-records.ts'
import type { Requests } from './requests.ts'
import * as rows from './response-rows.ts'
import type { HandlerResponse } from './responses.ts'
import { leaveShareGroup, openShareGroup, shareAcknowledge } from './share/share.ts'
import { shareFetch } from './share/share-fetch.ts'
import { describeHistory, setHistory } from './undo/history.ts'
import { openPastSnapshot, readPastBatches } from './undo/past-snapshots.ts'
import { cancelRestore, listRestores, startRestore } from './undo/restores.ts'
import { publishIdempotent } from './write/idempotent-publisher.ts'
import { publish } from './write/publish.ts'
import { abortTransaction, listTransactions } from './write/transactions.ts'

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
  /** For a response that grows with the state: about how many rows it has. Their memory is reserved first. */
  readonly responseRows?: (context: Context, request: R) => number
  /** For an application's `admin` operation that changes something: the request's fields for the audit log. */
  readonly auditedFields?: readonly string[]
}

/** Operations that register the caller as a member of a group. */
type MemberOperation = 'joinGroup' | 'leaveGroup'

/** `produce` has no handler, because it takes a list: see `RequestPipeline.produce`. */
type HandledOperation = Exclude<keyof Requests, 'produce'>

/** Operations for any caller. */
export type GeneralOperation = Exclude<HandledOperation, MemberOperation>

type Operations = {
  readonly [Op in HandledOperation]: Operation<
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

/** An operation whose response grows with the state. */
const listing = <R, T>(
  responseRows: (context: ServiceContext, request: R) => number,
  operation: Operation<R, Caller, T>,
): Operation<R, Caller, T> => ({ ...operation, responseRows })

const ofTopic = (context: ServiceContext, request: { readonly topic: string }): number =>
  rows.partitionRows(context, request.topic)

const ofGroup = (context: ServiceContext, request: { readonly group: string }): number =>
  rows.memberRows(context, request.group) + rows.offsetRows(context, request.group)

export const operations: Operations = {
  // It auto-creates topics only with the create permission (topic-directory.ts).
  publish: {
    api: 'produce',
    rule: mayPublish,
    handle: publish,
    hasRecords: ({ batches }) => batches?.length !== 0,
  },
  publishIdempotent: { api: 'produce', rule: mayPublish, handle: publishIdempotent },
  // The handler checks the transactional id: see producer-owner.ts.
  initProducer: admin(anyPrincipal, topicAdmin.initProducer),
  fetch: { api: 'fetch', rule: mayFetch, handle: fetchMatching },
  fetchMany: { api: 'fetch', rule: mayFetch, handle: fetchMany, isListing: true },
  decodeRecords: { api: 'fetch', rule: topic('read'), handle: decodeRecords, isListing: true },
  searchRecords: { api: 'fetch', rule: topic('read'), handle: searchRecords, isListing: true },
  createTopic: admin(
    (access, request) => access.requireCreate(request.topic),
    createTopicAsRequested,
  ),
  deleteTopic: admin(topic('delete'), topicAdmin.deleteTopic),
  alterTopic: admin(mayAlterTopic, topicAdmin.alterTopic),
  deleteRecords: admin(topic('delete'), topicAdmin.deleteRecords),
  // Lists only the topics that the caller may describe.
  listTopics: listing(rows.allTopicRows, admin(anyPrincipal, topicAdmin.listTopics)),
  describeTopic: listing(
    (context, request) => (request.brief ? 1 : ofTopic(context, request)),
    admin(topic('describe'), topicAdmin.describeTopic),
  ),
  listOffsets: listing(
    (context, request) => (request.partition === undefined ? ofTopic(context, request) : 1),
    admin(topic('describe'), topicAdmin.listOffsets),
  ),
  joinGroup: { api: 'group', rule: mayJoin, handle: groups.joinGroup },
  leaveGroup: { api: 'group', rule: group('read'), handle: groups.leaveGroup },
  releasePartitions: { api: 'group', rule: group('read'), handle: groups.releasePartitions },
  commitOffsets: { api: 'group', rule: mayCommit, handle: groups.commitOffsets },
  fetchOffsets: {
    api: 'group',
    rule: group('describe'),
    handle: groups.fetchOffsets,
    responseRows: (context, request) => rows.offsetRows(context, request.group),
    isListing: true,
  },
  openShareGroup: { api: 'group', rule: mayShareConsume, handle: openShareGroup },
  shareFetch: { api: 'fetch', rule: mayShareConsume, handle: shareFetch },
  shareAcknowledge: { api: 'group', rule: mayAcknowledge, handle: shareAcknowledge },
  leaveShareGroup: { api: 'group', rule: group('read'), handle: leaveShareGroup },
  reportFailures: { api: 'group', rule: group('read'), handle: reportFailures },
  describeFailures: admin(group('describe'), describeFailures),
  listGroups: listing(rows.allGroupRows, admin(anyPrincipal, listGroups)),
  describeGroup: listing(ofGroup, admin(group('describe'), describeGroup)),
  resetOffsets: listing(
    (context, request) =>
      request.topics === undefined
        ? ofGroup(context, request)
        : rows.sumRows(
            new Set(request.topics.map(each => (typeof each === 'string' ? each : each.topic))),
            name => rows.partitionRows(context, name),
          ),
    admin(mayReset, resetOffsets),
  ),
  deleteGroup: admin(group('delete'), groups.deleteGroup),
  deleteOffsets: listing(
    (context, { topics }) =>
      rows.sumRows(new Set(topics), name => rows.partitionRows(context, name)),
    admin(mayDeleteOffsets, deleteOffsets),
  ),
  describeLog: clusterAdmin('describe', logAdmin.describeLog),
  // These return only a position. Reading at that position requires permissions on the topic.
  snapshot: { api: 'fetch', rule: anyPrincipal, handle: logAdmin.snapshot },
  findPosition: { api: 'fetch', rule: anyPrincipal, handle: findPosition },
  // A snapshot contains everything, including the hashes of API keys.
  openSnapshot: clusterAdmin('alter', snapshots.openSnapshot),
  openPastSnapshot: clusterAdmin('alter', openPastSnapshot),
  readPastBatches: { ...clusterAdmin('alter', readPastBatches), api: 'fetch' },
  startRestore: clusterAdmin('alter', startRestore),
  // A report may name the keys of rows.
  listRestores: clusterAdmin('alter', listRestores),
  cancelRestore: clusterAdmin('alter', cancelRestore),
  describeHistory: clusterAdmin('describe', describeHistory),
  // Not `delete` on a topic, so that whoever can make a mistake cannot also destroy its history.
  setHistory: clusterAdmin('alter', setHistory),
  readSnapshot: clusterAdmin('alter', snapshots.readSnapshot),
  renewSnapshot: clusterAdmin('alter', snapshots.renewSnapshot),
  closeSnapshot: clusterAdmin('alter', snapshots.closeSnapshot),
  restoreTopic: clusterAdmin('alter', snapshots.restoreTopic),
  restoreBatches: { ...clusterAdmin('alter', snapshots.restoreBatches), api: 'produce' },
  restoreState: clusterAdmin('alter', snapshots.restoreState),
  importTopic: clusterAdmin('alter', imports.importTopic),
  readImport: clusterAdmin('alter', imports.readImport),
  finishRestore: clusterAdmin('alter', snapshots.finishRestore),
  dropRestore: clusterAdmin('alter', snapshots.dropRestore),
  describeRestore: clusterAdmin('alter', snapshots.describeRestore),
  switchLog: clusterAdmin('alter', logAdmin.switchLog),
  checkSwitch: clusterAdmin('alter', logAdmin.checkSwitch),
  describeLoad: clusterAdmin('describe', logAdmin.describeLoad),
  adviseLog: clusterAdmin('describe', logAdmin.adviseLog),
  confirmTime: clusterAdmin('alter', logAdmin.confirmTime),
  sealLog: clusterAdmin('alter', logAdmin.sealLog),
  changeMirror: clusterAdmin('alter', logAdmin.changeMirror),
  drainLogDir: clusterAdmin('alter', drainLogDir),
  moveSegment: clusterAdmin('alter', logAdmin.moveSegment),
  trimLog: clusterAdmin('alter', logAdmin.trimLog),
  retirePrefix: clusterAdmin('alter', logAdmin.retirePrefix),
  verifyLog: clusterAdmin('alter', logAdmin.verifyLog),
  describeCluster: clusterAdmin('describe', logAdmin.describeCluster),
  describeBroker: clusterAdmin('describe', describeBroker),
  listConnections: listing(
    ({ stats }) => Math.min(stats.connections, connectionsListedMax),
    clusterAdmin('describe', listConnections),
  ),
  closeConnection: clusterAdmin('alter', closeConnection),
  listTransactions: listing(
    ({ broker }) => broker.transactions.openCount,
    clusterAdmin('describe', listTransactions),
  ),
  abortTransaction: clusterAdmin('clusterAction', abortTransaction),
  addNode: clusterAdmin('alter', logAdmin.addNode),
  drainNode: clusterAdmin('alter', logAdmin.drainNode),
  describeDrain: clusterAdmin('describe', logAdmin.describeDrain),
  removeNode: clusterAdmin('alter', logAdmin.removeNode),
  createToken: clusterAdmin('alter', securityAdmin.createToken),
  listTokens: listing(
    ({ broker }) => broker.security.apiKeyCount,
    clusterAdmin('describe', securityAdmin.listTokens),
  ),
  revokeToken: clusterAdmin('alter', securityAdmin.revokeToken),
  // The handler checks that the caller is the minter or an administrator.
  revokeSubject: admin(anyPrincipal, revokeSubject),
  createAcls: clusterAdmin('alter', securityAdmin.createAcls),
  deleteAcls: clusterAdmin('alter', securityAdmin.deleteAcls),
  listAcls: listing(rows.aclRows, clusterAdmin('describe', securityAdmin.listAcls)),
  setQuota: clusterAdmin('alterConfigs', securityAdmin.setQuota),
  listQuotas: listing(rows.quotaRows, clusterAdmin('describeConfigs', securityAdmin.listQuotas)),
  setClientQuota: clusterAdmin('alterConfigs', securityAdmin.setClientQuota),
  listClientQuotas: listing(
    rows.quotaRows,
    clusterAdmin('describeConfigs', securityAdmin.listClientQuotas),
  ),
  setScramCredential: clusterAdmin('alter', securityAdmin.setScramCredential),
  listScramCredentials: listing(
    rows.scramRows,
    clusterAdmin('describe', securityAdmin.listScramCredentials),
  ),
  health: admin(anyPrincipal, logAdmin.health),
  ping: admin(anyPrincipal, () => ({})),
}
