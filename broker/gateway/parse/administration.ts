// Parses admin requests: topics, the log, snapshots and security (protocol.md 2, 7, 12, 13).

import {
  bin,
  map,
  optBin,
  optBool,
  optMap,
  optStr,
  optUint,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { readBinding, readFilter } from '../../security/check-binding.ts'
import { readClientQuota, readEntity } from '../../security/client-quota.ts'
import { type Quota, quotaKinds } from '../../security/quota.ts'
import { scramMechanisms } from '../../security/scram-credential.ts'
import type {
  CreateTokenRequest,
  CreateTopicRequest,
  InitProducerRequest,
  Requests,
  RestoreBatchesRequest,
  RestoreStateRequest,
  RestoreTopicRequest,
} from '../../service/requests.ts'
import { invalid, optStrings, producerOf, rows, topicPartitionOf } from './fields.ts'

export function createTopic(frame: Frame): CreateTopicRequest {
  return {
    topic: str(frame, 'topic'),
    partitions: optUint(frame, 'partitions'),
    config: optMap(frame, 'config'),
    ifNotExists: optBool(frame, 'ifNotExists'),
    producer: producerOf(frame),
  }
}

export function deleteTopic(frame: Frame): Requests['deleteTopic'] {
  return { topic: str(frame, 'topic'), producer: producerOf(frame) }
}

export function alterTopic(frame: Frame): Requests['alterTopic'] {
  return {
    topic: str(frame, 'topic'),
    partitions: optUint(frame, 'partitions'),
    config: optMap(frame, 'config'),
    unset: optStrings(frame, 'unset'),
    producer: producerOf(frame),
  }
}

export function deleteRecords(frame: Frame): Requests['deleteRecords'] {
  return { ...topicPartitionOf(frame), before: uint(frame, 'before') }
}

export function describeTopic(frame: Frame): Requests['describeTopic'] {
  return {
    topic: str(frame, 'topic'),
    allowStale: optBool(frame, 'allowStale'),
    brief: optBool(frame, 'brief'),
  }
}

export function initProducer(frame: Frame): InitProducerRequest {
  return {
    producerId: optUint(frame, 'producerId'),
    producerEpoch: optUint(frame, 'producerEpoch'),
    transactionalId: optStr(frame, 'transactionalId'),
  }
}

export function openSnapshot(frame: Frame): Requests['openSnapshot'] {
  return {
    holdMs: optUint(frame, 'holdMs'),
    security: optBool(frame, 'security'),
    force: optBool(frame, 'force'),
  }
}

export function readSnapshot(frame: Frame): Requests['readSnapshot'] {
  return { snapshot: str(frame, 'snapshot'), page: uint(frame, 'page') }
}

export function renewSnapshot(frame: Frame): Requests['renewSnapshot'] {
  return { snapshot: str(frame, 'snapshot'), holdMs: optUint(frame, 'holdMs') }
}

export function restoreTopic(frame: Frame): RestoreTopicRequest {
  return { restore: str(frame, 'restore'), index: uint(frame, 'index'), page: bin(frame, 'page') }
}

export function restoreBatches(frame: Frame): RestoreBatchesRequest {
  return {
    restore: str(frame, 'restore'),
    index: uint(frame, 'index'),
    partition: uint(frame, 'partition'),
    after: uint(frame, 'after'),
    items: bin(frame, 'items'),
  }
}

export function restoreState(frame: Frame): RestoreStateRequest {
  const page = optBin(frame, 'page')
  return {
    restore: str(frame, 'restore'),
    kind: page === undefined ? undefined : str(frame, 'kind'),
    page,
    nextProducerId: optUint(frame, 'nextProducerId'),
  }
}

export function createToken(frame: Frame): CreateTokenRequest {
  return {
    tokenId: str(frame, 'tokenId'),
    principal: str(frame, 'principal'),
    hash: bin(frame, 'hash'),
    scram: optBin(frame, 'scram'),
    description: optStr(frame, 'description'),
    expiresAt: optUint(frame, 'expiresAt'),
    ttlMs: optUint(frame, 'ttlMs'),
    producer: producerOf(frame),
  }
}

export function createAcls(frame: Frame): Requests['createAcls'] {
  return { bindings: rows(frame, 'bindings', readBinding), producer: producerOf(frame) }
}

export function deleteAcls(frame: Frame): Requests['deleteAcls'] {
  return {
    filter: readFilter(map(frame, 'filter')),
    dryRun: optBool(frame, 'dryRun'),
    producer: producerOf(frame),
  }
}

export function listAcls(frame: Frame): Requests['listAcls'] {
  return { filter: readFilter(optMap(frame, 'filter') ?? {}) }
}

export function setQuota(frame: Frame): Requests['setQuota'] {
  return {
    principal: str(frame, 'principal'),
    quota: frame.quota === null ? null : quotaOf(frame),
    producer: producerOf(frame),
  }
}

export function setClientQuota(frame: Frame): Requests['setClientQuota'] {
  const entity = readEntity(map(frame, 'entity'))
  const quota = frame.quota === null ? null : readClientQuota(entity, map(frame, 'quota'))
  return { entity, quota, producer: producerOf(frame) }
}

export function setScramCredential(frame: Frame): Requests['setScramCredential'] {
  const mechanism = scramMechanisms.find(each => each === frame['mechanism'])
  if (mechanism === undefined)
    throw invalid(frame, `field mechanism: use ${scramMechanisms.join(' or ')}`, 'mechanism')
  const fields = frame['password'] === null ? null : { ...map(frame, 'password'), op: frame.op }
  const password = fields && {
    iterations: uint(fields, 'iterations'),
    salt: bin(fields, 'salt'),
    saltedPassword: bin(fields, 'saltedPassword'),
  }
  return { principal: str(frame, 'principal'), mechanism, password, producer: producerOf(frame) }
}

/** @throws INVALID_REQUEST for an empty quota or an unknown limit, so that a typo cannot remove a limit */
function quotaOf(frame: Frame): Quota {
  const fields = map(frame, 'quota')
  const quota: { [kind: string]: number } = {}
  for (const key of Object.keys(fields)) {
    const kind = quotaKinds.find(each => each === key)
    if (kind === undefined)
      throw invalid(
        frame,
        `field quota: ${key.slice(0, 60)} is not one of ${quotaKinds.join(', ')}`,
        'quota',
      )
    quota[kind] = uint(fields, kind)
    if (quota[kind] === 0) throw invalid(frame, `field quota: ${kind} must be at least 1`, 'quota')
  }
  if (Object.keys(quota).length === 0)
    throw invalid(frame, 'field quota: it sets no limit; use nil to remove the quota', 'quota')
  return quota
}
