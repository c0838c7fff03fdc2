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
import { readBinding, readFilter } from '../../core/security/check-binding.ts'
import { readClientQuota, readEntity } from '../../core/security/client-quota.ts'
import { type Quota, quotaKinds } from '../../core/security/quota.ts'
import { scramMechanisms } from '../../core/security/scram-credential.ts'
import { invalid, optStrings, type Parsers, producerOf, rows, topicPartitionOf } from './fields.ts'

export const adminParsers = {
  createTopic: frame => ({
    topic: str(frame, 'topic'),
    partitions: optUint(frame, 'partitions'),
    config: optMap(frame, 'config'),
    ifNotExists: optBool(frame, 'ifNotExists'),
    producer: producerOf(frame),
  }),
  deleteTopic: frame => ({ topic: str(frame, 'topic'), producer: producerOf(frame) }),
  alterTopic: frame => ({
    topic: str(frame, 'topic'),
    partitions: optUint(frame, 'partitions'),
    config: optMap(frame, 'config'),
    unset: optStrings(frame, 'unset'),
    producer: producerOf(frame),
  }),
  deleteRecords: frame => ({ ...topicPartitionOf(frame), before: uint(frame, 'before') }),
  describeTopic: frame => {
    const change = optMap(frame, 'ifAltered')
    return {
      topic: str(frame, 'topic'),
      allowStale: optBool(frame, 'allowStale'),
      brief: optBool(frame, 'brief'),
      ifAltered: change && { config: optMap(change, 'config'), unset: optStrings(change, 'unset') },
    }
  },
  initProducer: frame => ({
    producerId: optUint(frame, 'producerId'),
    producerEpoch: optUint(frame, 'producerEpoch'),
    transactionalId: optStr(frame, 'transactionalId'),
  }),
  openSnapshot: frame => ({
    holdMs: optUint(frame, 'holdMs'),
    security: optBool(frame, 'security'),
    force: optBool(frame, 'force'),
  }),
  readSnapshot: frame => ({ snapshot: str(frame, 'snapshot'), page: uint(frame, 'page') }),
  renewSnapshot: frame => ({ snapshot: str(frame, 'snapshot'), holdMs: optUint(frame, 'holdMs') }),
  restoreTopic: frame => ({
    restore: str(frame, 'restore'),
    index: uint(frame, 'index'),
    page: bin(frame, 'page'),
  }),
  restoreBatches: frame => ({
    restore: str(frame, 'restore'),
    index: uint(frame, 'index'),
    partition: uint(frame, 'partition'),
    after: uint(frame, 'after'),
    items: bin(frame, 'items'),
    leaderEpoch: optUint(frame, 'leaderEpoch'),
  }),
  importTopic: frame => ({
    restore: str(frame, 'restore'),
    page: bin(frame, 'page'),
    sourceId: str(frame, 'sourceId'),
    leaderEpochs: bin(frame, 'leaderEpochs'),
    copiedAt: uint(frame, 'copiedAt'),
    verified: optBin(frame, 'verified'),
  }),
  readImport: frame => ({
    restore: str(frame, 'restore'),
    partition: uint(frame, 'partition'),
    from: uint(frame, 'from'),
    to: uint(frame, 'to'),
  }),
  restoreState: frame => {
    const page = optBin(frame, 'page')
    return {
      restore: str(frame, 'restore'),
      kind: page === undefined ? undefined : str(frame, 'kind'),
      page,
      nextProducerId: optUint(frame, 'nextProducerId'),
    }
  },
  createToken: frame => ({
    tokenId: str(frame, 'tokenId'),
    principal: str(frame, 'principal'),
    hash: bin(frame, 'hash'),
    scram: optBin(frame, 'scram'),
    description: optStr(frame, 'description'),
    expiresAt: optUint(frame, 'expiresAt'),
    ttlMs: optUint(frame, 'ttlMs'),
    producer: producerOf(frame),
  }),
  createAcls: frame => ({
    bindings: rows(frame, 'bindings', readBinding),
    producer: producerOf(frame),
  }),
  deleteAcls: frame => ({
    filter: readFilter(map(frame, 'filter')),
    dryRun: optBool(frame, 'dryRun'),
    producer: producerOf(frame),
  }),
  listAcls: frame => ({ filter: readFilter(optMap(frame, 'filter') ?? {}) }),
  setQuota: frame => ({
    principal: str(frame, 'principal'),
    quota: frame.quota === null ? null : quotaOf(frame),
    producer: producerOf(frame),
  }),
  setClientQuota: frame => {
    const entity = readEntity(map(frame, 'entity'))
    const quota = frame.quota === null ? null : readClientQuota(entity, map(frame, 'quota'))
    return { entity, quota, producer: producerOf(frame) }
  },
  setScramCredential: frame => {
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
  },
} satisfies Partial<Parsers>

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
