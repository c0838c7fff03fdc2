// What the broker stores with the log's chain (loglets/chain-annotation.ts). The keys are a stored format.

import { type Chain, isListOf } from '../../../loglets/chain.ts'
import { annotationOf, type ChainAnnotation } from '../../../loglets/chain-annotation.ts'
import type { NodeTopology } from '../../../loglets/native/topology.ts'

export type StoredNodeIds = readonly (readonly [node: string, id: number])[]

export interface Learner {
  readonly node: string
  /** The URL of its peer listener. */
  readonly url: string
}

/** The ids by which Kafka clients know the nodes. */
const kafkaNodeIds: ChainAnnotation<StoredNodeIds> = {
  key: 'kafkaNodeIds',
  description: 'list of Kafka node ids',
  isValid: list => isListOf(list, each => Array.isArray(each)),
}

/** The Kafka cluster id that the log had before it moved to a bucket, or that a mirror's primary has. */
const kafkaClusterId: ChainAnnotation<string> = {
  key: 'kafkaClusterId',
  description: 'Kafka cluster id',
  isValid: id => typeof id === 'string',
}

/** The nodes that an operator has added, until they are members of the metastore. */
const learners: ChainAnnotation<readonly Learner[]> = {
  key: 'learners',
  description: 'list of joining nodes',
  isValid: list =>
    isListOf(list, each => typeof each?.node === 'string' && typeof each.url === 'string'),
}

/** The nodes that have a rack or labels, as they last announced them. */
const topology: ChainAnnotation<readonly NodeTopology[]> = {
  key: 'topology',
  description: 'list of racks and labels',
  isValid: list => isListOf(list, each => typeof each?.node === 'string'),
}

export const annotations = { kafkaNodeIds, kafkaClusterId, learners, topology } as const

/** Whether the log began in another deployment, and has moved to the bucket that stores this chain. */
export function hasMovedToBucket(chain: Chain): boolean {
  const isFromMirror = (chain.mirrorOf ?? chain.promotion) !== undefined
  return !isFromMirror && annotationOf(chain, kafkaClusterId) !== undefined
}
