// DescribeCluster.

import type { ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { describeCluster as describeClusterApi } from '../../../wire/kafka/messages/brokers.ts'
import { operationsOmitted } from '../../../wire/kafka/messages/cluster.ts'
import { defineHandler } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { kafkaError } from '../errors.ts'

/** Endpoint types (KIP-919). */
const brokerEndpoint = 1
const controllerEndpoint = 2

export const describeCluster = defineHandler({
  api: describeClusterApi,
  versions: [0, 2],
  handle(
    { caller, metadata, localEndpoint },
    { endpointType, includeClusterAuthorizedOperations },
  ): ResponseOf<typeof describeClusterApi> {
    const noBrokers = { clusterId: '', brokers: [] }
    if (endpointType === controllerEndpoint)
      return { ...noBrokers, errorCode: kafkaError.mismatchedEndpointType }
    if (endpointType !== brokerEndpoint)
      return { ...noBrokers, errorCode: kafkaError.unsupportedEndpointType }
    const brokers = metadata.brokers(localEndpoint)
    return {
      errorCode: 0,
      endpointType,
      clusterId: metadata.clusterId,
      controllerId: metadata.leader(brokers, 'controller').nodeId,
      brokers,
      clusterAuthorizedOperations: includeClusterAuthorizedOperations
        ? authorizedOperations(caller.access, 'cluster')
        : operationsOmitted,
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, clusterId: '', brokers: [] }),
})
