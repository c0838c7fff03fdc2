// The values in docs/reference/limits.md match the limits that the code exports.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { registeredBytesMax } from '../../../broker/applications/registry/candidate.ts'
import { listingBytesMax } from '../../../broker/applications/registry/queries.ts'
import { versionsMax } from '../../../broker/applications/registry/register.ts'
import { subjectBytesMax } from '../../../broker/applications/registry/request.ts'
import {
  sqlEngineIdleMs,
  sqlEnginesMax,
  sqlQueuedMax,
} from '../../../broker/applications/sql/engine-pool.ts'
import { sqlCursorsMax } from '../../../broker/applications/sql/operations.ts'
import { idleTransactionMsMax } from '../../../broker/applications/sql/postgres/connection.ts'
import { sessionBytesMax } from '../../../broker/applications/sql/postgres/portal.ts'
import { portalsMax, statementsMax } from '../../../broker/applications/sql/postgres/queries.ts'
import { sqlStatementsMax } from '../../../broker/applications/sql/query.ts'
import { sqlFrameBytesMax } from '../../../broker/applications/sql/session/confinement.ts'
import {
  streamIdsMax,
  streamsMax,
} from '../../../broker/applications/streams/state/stream-topics.ts'
import { treeLevels } from '../../../broker/applications/verifiable/state/tree.ts'
import { treesPerPartitionMax } from '../../../broker/applications/verifiable/state/verifiable-machine.ts'
import { limits as zookeeperLimits } from '../../../broker/applications/zookeeper/state/limits.ts'
import * as peers from '../../../broker/cluster/rpc/peer-limits.ts'
import { subjectsPerMinterMax } from '../../../broker/core/load/accounts.ts'
import { subjectLengthMax } from '../../../broker/core/security/subject.ts'
import * as groups from '../../../broker/core/state/group-limits.ts'
import { groupMembersMax } from '../../../broker/core/state/groups/group-machine.ts'
import { longGroupNamesLengthMax } from '../../../broker/core/state/groups/group-map.ts'
import { groupsMax } from '../../../broker/core/state/groups/registry.ts'
import {
  producersPerSubjectMax,
  transactionalIdsMax,
} from '../../../broker/core/state/producers/producers.ts'
import {
  revocationsMax,
  revocationsPerMinterMax,
} from '../../../broker/core/state/security/revocation-registry.ts'
import {
  aclBindingsMax,
  apiKeysMax,
} from '../../../broker/core/state/security/security-registry.ts'
import * as queues from '../../../broker/core/state/share-limits.ts'
import { partitionsMax } from '../../../broker/core/state/topics/topics.ts'
import { bodyElementsMax } from '../../../broker/gateway/http/routes.ts'
import { windowsPerRecordMax } from '../../../client/window/aggregate-options.ts'
import { windowKeyLengthMax } from '../../../client/window/inputs.ts'
import { stateDepthMax } from '../../../client/window/json-state.ts'
import { entryBytesMax } from '../../../loglets/index.ts'
import { stripesMax } from '../../../loglets/spec.ts'
import { groupNameBytesMax } from '../../../wire/group-name.ts'
import { jobLimits } from '../../../wire/jobs.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { searchLimits } from '../../../wire/search.ts'
import { streamLimits } from '../../../wire/streams.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { rootDirectory } from '../sources.ts'

const page = readFileSync(join(rootDirectory, 'docs/reference/limits.md'), 'utf8')
const units: Readonly<Record<string, number>> = {
  '': 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  s: 1000,
  min: 60_000,
  h: 3_600_000,
}

/** The value of each row in bytes, milliseconds or items, by its label. */
const documented = Object.fromEntries(
  [...page.matchAll(/^\| (.+) \| ([\d,]+) ?(\w*) \|$/gm)].map(
    ([, label = '', digits = '', unit = '']) => [
      label,
      Number(digits.replaceAll(',', '')) * (units[unit] ?? Number.NaN),
    ],
  ),
)

it('docs/reference/limits.md has the values that the broker enforces', () => {
  expect(documented).toMatchObject({
    'partitions across all topics': partitionsMax,
    'records plus headers per batch; [larger batches](#large-batches) are read in parts (`batchElementsMax`)':
      wireLimits.batchElementsMax,
    'headers per record': wireLimits.batchElementsMax - 1,
    'decompressed batch size': wireLimits.batchRawBytesMax,
    'nesting depth of a frame, or of a JSON body except in records': wireLimits.depthMax,
    'array items and map pairs per client frame': wireLimits.elementsMax,
    'array items and members in a JSON body, except in records (`bodyElementsMax`)':
      bodyElementsMax,
    'in-flight batches per producer and partition': wireLimits.producerInFlightMax,
    'time to respond to a WebSocket ping': wireLimits.pingIntervalMs,
    'transactional ids': transactionalIdsMax,
    'consumer groups': groupsMax,
    'prepared statements per connection (`statementsMax`)': statementsMax,
    'portals per connection (`portalsMax`)': portalsMax,
    'their text, parameters and buffered rows (`sessionBytesMax`)': sessionBytesMax,
    'idle time in a transaction; then the connection is closed (`idleTransactionMsMax`)':
      idleTransactionMsMax,
    'members per group': groupMembersMax,
    'topics per member': groups.topicsPerMemberMax,
    "characters in a member or instance id with Kafka's `group.protocol=consumer`":
      groups.kafkaIdLengthMax,
    'bytes in a group name (UTF-8)': groupNameBytesMax,
    'total characters of names longer than 249, each for groups, queues and group settings':
      longGroupNamesLengthMax,
    'characters in a member, instance or transactional id': groups.memberIdLengthMax,
    'partitions per commit or reset': groups.offsetsPerCommitMax,
    'characters of offset metadata': groups.offsetMetadataLengthMax,
    'session timeout': groups.groupSessionTimeoutMsMax,
    'rebalance timeout': groups.rebalanceTimeoutMsMax,
    'records per fetch': queues.shareRecordsPerFetchMax,
    'acknowledgments per request': queues.acksPerRequestMax,
    'lock duration': queues.recordLockDurationMsMax,
    'redelivery delay': queues.releaseDelayMsMax,
    'delivery count limit': queues.deliveryCountLimitMax,
    'API keys': apiKeysMax,
    ACLs: aclBindingsMax,
    'log entry size': entryBytesMax,
    stripes: stripesMax,
    'each step of connecting to a node, and therefore the round trip (`handshakeMsMax`)':
      peers.handshakeMsMax,
    'silence on both connections of one direction (`peerTimeoutMs`)': peers.peerTimeoutMsDefault,
    'silence on only one of them, on a congested link':
      peers.stalledConnectionTimeouts * peers.peerTimeoutMsDefault,
    'unauthenticated connections on the peer port (`unauthenticatedMax`)': peers.unauthenticatedMax,
    'unsent bytes per peer connection (`peerOutputBytesMax`)': peers.peerOutputBytesMax,
  })
})

it('docs/reference/limits.md has each limit of the applications and of subjects, by its name', () => {
  const named = Object.entries(documented).map(([label, value]) => [
    /\(`(\w+)`\)$/.exec(label)?.[1],
    value,
  ])
  expect(Object.fromEntries(named)).toMatchObject({
    ...jobLimits,
    ...streamLimits,
    streamsMax: streamsMax.value,
    streamIdsMax: streamIdsMax.value,
    ...tableLimits,
    ...searchLimits,
    windowsPerRecordMax,
    windowKeyLengthMax,
    stateDepthMax,
    sqlEnginesMax,
    sqlQueuedMax,
    sqlEngineIdleMs,
    sqlFrameBytesMax,
    sqlCursorsMax,
    sqlStatementsMax,
    listingBytesMax,
    registeredBytesMax,
    subjectBytesMax,
    versionsMax,
    treeLevels,
    treesPerPartitionMax,
    subjectLengthMax,
    subjectsPerMinterMax,
    producersPerSubjectMax,
    revocationsMax,
    revocationsPerMinterMax,
  })
})

it('docs/reference/limits.md has the limits of the ZooKeeper port', () => {
  const section = page.split('## ZooKeeper clients')[1]?.split('\n## ')[0] ?? ''
  const rows = [...section.matchAll(/^\| (.+\(`(\w+)`\)) \|/gm)]
  const values = rows.map(([, label = '', name]) => [name, documented[label]])
  expect(Object.fromEntries(values)).toEqual(zookeeperLimits)
})
