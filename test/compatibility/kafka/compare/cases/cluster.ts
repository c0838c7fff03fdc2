// Discovery APIs (versions, coordinators, brokers, log directories), and malformed requests.

import { struct } from '../../../../../wire/kafka/codec/types.ts'
import {
  describeCluster,
  describeLogDirs,
  describeQuorum,
} from '../../../../../wire/kafka/messages/brokers.ts'
import { apiVersions, findCoordinator } from '../../../../../wire/kafka/messages/cluster.ts'
import { type AnyApi, apis } from '../../../../support/broker/kafka/codec/schemas.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { type Case, suite } from '../suite.ts'

const client = { clientSoftwareName: 'compare', clientSoftwareVersion: '1.0' }

/** Sends only the start of a request for the API `key`. */
async function bare(side: Side, key: number, version: number): Promise<void> {
  const nothing = struct({}) as AnyApi['request']
  const api = { ...(apiVersions as unknown as AnyApi), key, request: nothing }
  const outcome = await (await side.other().raw()).send(api, version, {}, 0)
  side.note('ApiVersions', { key, outcome })
}

async function accepted(side: Side, change: Partial<typeof client>): Promise<void> {
  const { errorCode } = await side.prepare(apiVersions, { ...client, ...change }, side.version)
  side.note('ApiVersions', { errorCode })
}

export const apiVersionsSuite = suite(apiVersions, {
  'the supported versions': side => side.request(apiVersions, client),
  'a client without a name': side => accepted(side, { clientSoftwareName: '' }),
  'a client with a strange name': side => accepted(side, { clientSoftwareName: 'a b/c' }),
  'a future version': async side => {
    if (side.version === 0) await bare(side, apiVersions.key, 99)
  },
  'future versions of the other APIs': async side => {
    if (side.version > 0) return
    for (const { key } of apis) if (key !== apiVersions.key) await bare(side, key, 99)
  },
  'an API that does not exist': async side => {
    if (side.version === 0) await bare(side, 999, 0)
  },
})

function findCoordinatorCase(keyType: number, ...names: readonly string[]): Case {
  return async side => {
    const [key = ''] = names
    if (side.version >= 1 || keyType === 0)
      await side.request(findCoordinator, { key, keyType, keys: names })
  }
}

export const findCoordinatorSuite = suite(findCoordinator, {
  'a group': findCoordinatorCase(0, 'some-group'),
  'a transactional id': findCoordinatorCase(1, 'some-id'),
  'two groups': findCoordinatorCase(0, 'some-group', 'another'),
  'a group twice': findCoordinatorCase(0, 'some-group', 'some-group'),
  'a type that does not exist': findCoordinatorCase(9, 'x'),
  'a share group': findCoordinatorCase(2, `group:${'A'.repeat(22)}:0`),
  'no name': findCoordinatorCase(0, ''),
  'an id without a name': findCoordinatorCase(1, ''),
})

export const describeClusterSuite = suite(describeCluster, {
  brokers: side => side.request(describeCluster, { includeClusterAuthorizedOperations: false }),
  'authorized operations': side =>
    side.request(describeCluster, { includeClusterAuthorizedOperations: true }),
  controllers: async side => {
    const request = { includeClusterAuthorizedOperations: false, endpointType: 2 }
    if (side.version >= 1) await side.request(describeCluster, request)
  },
  'an endpoint that does not exist': async side => {
    const request = { includeClusterAuthorizedOperations: false, endpointType: 9 }
    if (side.version >= 1) await side.request(describeCluster, request)
  },
})

/** Positions, times and addresses depend on the broker, so only their presence is compared. */
function quorumCase(...partitions: readonly (readonly [name: string, index: number])[]): Case {
  return async side => {
    const topics = partitions.map(([name, index]) => ({ name, partitions: [{ index }] }))
    const response = await side.prepare(describeQuorum, { topics }, side.version)
    const blur = (key: string, value: unknown): unknown =>
      /Timestamp|Offset|Watermark|Epoch/.test(key) && Number(value) > 0 ? 'some' : value
    const blurred: unknown = JSON.parse(JSON.stringify(response, blur))
    side.note('DescribeQuorum', blurred)
  }
}

export const describeQuorumSuite = suite(describeQuorum, {
  'the metadata log': quorumCase(['__cluster_metadata', 0]),
  'another partition': quorumCase(['__cluster_metadata', 1]),
  'another topic': quorumCase(['none-at-all', 0]),
  'no topics': quorumCase(),
})

export const describeLogDirsSuite = suite(describeLogDirs, {
  'a topic': side =>
    side.request(describeLogDirs, {
      topics: [{ name: side.found.full.name, partitions: [0, 1] }],
    }),
  'one partition': side =>
    side.request(describeLogDirs, { topics: [{ name: side.found.full.name, partitions: [0] }] }),
  'an unknown topic': side =>
    side.request(describeLogDirs, { topics: [{ name: 'none-at-all', partitions: [0] }] }),
  'no topics': side => side.request(describeLogDirs, { topics: [] }),
})
