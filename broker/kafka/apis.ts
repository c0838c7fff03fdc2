// The registry of supported Kafka APIs, and the ApiVersions handler.

import { type RequestHeader, writeResponse } from '../../wire/kafka/codec/api.ts'
import { apiVersions as apiVersionsApi } from '../../wire/kafka/messages/cluster.ts'
import { type AnyApiHandler, defineHandler, withCoordinatorCodes } from './api-handler.ts'
import * as acls from './apis/acls.ts'
import * as addToTxn from './apis/add-to-txn.ts'
import * as brokers from './apis/brokers.ts'
import * as classic from './apis/classic-membership.ts'
import * as configs from './apis/configs.ts'
import * as consumerGroups from './apis/consumer-groups.ts'
import * as transactions from './apis/describe-transactions.ts'
import { endTxn } from './apis/end-txn.ts'
import { fetch } from './apis/fetch.ts'
import * as groups from './apis/groups.ts'
import { initProducerId } from './apis/init-producer-id.ts'
import { offsetForLeaderEpoch } from './apis/leader-epochs.ts'
import { listOffsets } from './apis/list-offsets.ts'
import { describeLogDirs } from './apis/log-dirs.ts'
import { findCoordinator, metadata } from './apis/metadata.ts'
import { offsetDelete } from './apis/offset-delete.ts'
import * as offsets from './apis/offsets.ts'
import { produce } from './apis/produce.ts'
import { describeQuorum } from './apis/quorum.ts'
import * as quotas from './apis/quotas.ts'
import * as reassignment from './apis/reassignment.ts'
import * as sasl from './apis/sasl.ts'
import * as scram from './apis/scram-users.ts'
import * as share from './apis/share.ts'
import { shareGroupDescribe } from './apis/share-group-describe.ts'
import * as shareOffsets from './apis/share-offsets.ts'
import { describeTopicPartitions } from './apis/topic-partitions.ts'
import * as topics from './apis/topics.ts'
import { txnOffsetCommit } from './apis/txn-offset-commit.ts'
import { writeTxnMarkers } from './apis/write-txn-markers.ts'
import { kafkaError } from './errors.ts'

/** Before this ApiVersions version, clients reject a feature whose minimum version is 0 (KAFKA-17011). */
const featuresSinceVersion = 4

/**
 * Transaction version 2 (KIP-890) bumps the epoch for each transaction and adds partitions implicitly on produce.
 * Clients use it only if it is advertised. Share version 1 is KIP-932; 2 would add dead-letter topics (KIP-1191).
 */
const features = Object.entries({ 'share.version': 1, 'transaction.version': 2 })
const supportedFeatures = features.map(([name, level]) => {
  return { name, minVersion: 0, maxVersion: level }
})
const finalized = {
  finalizedFeaturesEpoch: 0,
  finalizedFeatures: features.map(([name, level]) => {
    return { name, maxVersionLevel: level, minVersionLevel: level }
  }),
}

const apiVersions = defineHandler({
  api: apiVersionsApi,
  versions: [0, 4],
  handle({ caller, version }, { clientSoftwareName }) {
    caller.software = clientSoftwareName.slice(0, 100)
    return {
      errorCode: 0,
      apiKeys: advertised,
      supportedFeatures: version < featuresSinceVersion ? [] : supportedFeatures,
      ...finalized,
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, apiKeys: advertised }),
})

const coordinatorApis = [
  offsets.offsetCommit,
  offsets.offsetFetch,
  classic.joinGroup,
  classic.syncGroup,
  classic.heartbeat,
  classic.leaveGroup,
  consumerGroups.consumerGroupHeartbeat,
  consumerGroups.consumerGroupDescribe,
  share.shareGroupHeartbeat,
  groups.describeGroups,
  groups.listGroups,
  groups.deleteGroups,
  offsetDelete,
  shareGroupDescribe,
  shareOffsets.describeShareGroupOffsets,
  shareOffsets.alterShareGroupOffsets,
  shareOffsets.deleteShareGroupOffsets,
  initProducerId,
  addToTxn.addPartitionsToTxn,
  addToTxn.addOffsetsToTxn,
  endTxn,
  txnOffsetCommit,
  transactions.describeTransactions,
  transactions.listTransactions,
].map(withCoordinatorCodes)

export const apis: ReadonlyMap<number, AnyApiHandler> = new Map(
  [
    produce,
    fetch,
    share.shareFetch,
    share.shareAcknowledge,
    listOffsets,
    metadata,
    findCoordinator,
    apiVersions,
    ...coordinatorApis,
    writeTxnMarkers,
    transactions.describeProducers,
    topics.createTopics,
    topics.deleteTopics,
    topics.createPartitions,
    topics.deleteRecords,
    configs.describeConfigs,
    configs.alterConfigs,
    configs.incrementalAlterConfigs,
    configs.listConfigResources,
    brokers.describeCluster,
    describeQuorum,
    describeTopicPartitions,
    offsetForLeaderEpoch,
    describeLogDirs,
    reassignment.electLeaders,
    reassignment.alterPartitionReassignments,
    reassignment.listPartitionReassignments,
    reassignment.alterReplicaLogDirs,
    sasl.saslHandshake,
    sasl.saslAuthenticate,
    acls.describeAcls,
    acls.createAcls,
    acls.deleteAcls,
    quotas.describeClientQuotas,
    quotas.alterClientQuotas,
    scram.describeUserScramCredentials,
    scram.alterUserScramCredentials,
  ].map(handler => [handler.api.key, handler]),
)

const advertised = [...apis.values()].map(
  ({ api: { key }, versions: [minVersion, maxVersion] }) => ({
    apiKey: key,
    minVersion,
    maxVersion,
  }),
)

/** The response to an ApiVersions request; undefined for any other request. */
export function apiVersionsResponse(header: RequestHeader): readonly Uint8Array[] | undefined {
  if (header.key !== apiVersionsApi.key) return undefined
  if (header.version > apiVersions.versions[1]) return unsupportedVersionResponse(header)
  return writeResponse(apiVersionsApi, header, { errorCode: 0, apiKeys: advertised })
}

/** Only ApiVersions responds to an unsupported version: with a v0 response that lists its supported versions. */
export function unsupportedVersionResponse(
  header: RequestHeader,
): readonly Uint8Array[] | undefined {
  const { key } = apiVersionsApi
  if (header.key !== key) return undefined
  const apiKeys = advertised.filter(({ apiKey }) => apiKey === key)
  const value = { errorCode: kafkaError.unsupportedVersion, apiKeys }
  return writeResponse(apiVersionsApi, { ...header, version: 0 }, value)
}
