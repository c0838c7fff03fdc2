// ConsumerGroupHeartbeat and ConsumerGroupDescribe: groups with broker-side assignment (KIP-848).

import { setTimeout as sleep } from 'node:timers/promises'
import type { RequestOf } from '../../../../../wire/kafka/codec/api.ts'
import {
  consumerGroupDescribe,
  consumerGroupHeartbeat,
} from '../../../../../wire/kafka/messages/consumer-groups.ts'
import { offsetCommit, offsetFetch } from '../../../../../wire/kafka/messages/offsets.ts'
import type { Loose, Side } from '../../../../support/kafka/side.ts'
import { coordinatorOf, member } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'
import { committed } from './offsets.ts'

type Heartbeat = Loose<RequestOf<typeof consumerGroupHeartbeat>>

function joining(side: Side, change: Heartbeat = {}): Heartbeat {
  return {
    groupId: `${side.own}-group`,
    memberId: 'AAAAAAAAAAAAAAAAAAAAAA',
    memberEpoch: 0,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: 5000,
    subscribedTopicNames: [side.found.full.name],
    serverAssignor: null,
    topics: [],
    ...change,
  }
}

function beat(side: Side, change: Heartbeat) {
  const kept = { rebalanceTimeoutMs: -1, subscribedTopicNames: null, topics: null }
  return side.request(consumerGroupHeartbeat, { ...joining(side), ...kept, ...change })
}

const joined =
  (change: Heartbeat): Case =>
  async side => {
    await coordinatorOf(side, `${side.own}-group`)
    await side.request(consumerGroupHeartbeat, joining(side, change))
  }

/** Joins, and sends heartbeats until the member has its partitions. */
export async function settled(side: Side, change: Heartbeat = {}) {
  await coordinatorOf(side, `${side.own}-group`)
  let response = await side.prepare(consumerGroupHeartbeat, joining(side, change), 1)
  const { memberId } = response
  let topics = response.assignment?.topics
  for (let i = 0; i < 100 && (topics?.length ?? 0) === 0; i++) {
    await sleep(50)
    const { memberEpoch } = response
    const again = { ...joining(side, change), memberEpoch, topics: [] }
    response = await side.prepare(consumerGroupHeartbeat, again, 1)
    topics = response.assignment?.topics
  }
  const { memberEpoch } = response
  const owned = { ...joining(side, change), memberEpoch, topics: topics ?? [] }
  response = await side.prepare(consumerGroupHeartbeat, owned, 1)
  return { memberId: memberId ?? '', memberEpoch: response.memberEpoch }
}

const continued =
  (change: (epoch: number) => Heartbeat): Case =>
  async side => {
    const { memberEpoch } = await settled(side)
    await beat(side, { memberEpoch, ...change(memberEpoch) })
  }

export const consumerGroupHeartbeatSuite = suite(consumerGroupHeartbeat, {
  'a member that joins': joined({}),
  'a member without an id': joined({ memberId: '' }),
  'no group': joined({ groupId: '' }),
  'no subscription': joined({ subscribedTopicNames: null }),
  'no topics': joined({ subscribedTopicNames: [] }),
  'an unknown topic': joined({ subscribedTopicNames: ['none-at-all'] }),
  'an unknown assignor': joined({ serverAssignor: 'best' }),
  'the range assignor': joined({ serverAssignor: 'range' }),
  'no timeout': joined({ rebalanceTimeoutMs: -1 }),
  'partitions that it cannot have yet': async side => {
    const topics = [{ topicId: side.found.full.topicId, partitions: [0] }]
    await joined({ topics })(side)
  },
  'no list of partitions': joined({ topics: null }),
  'a pattern': async side => {
    if (side.version < 1) return
    const subscribedTopicRegex = `${side.found.full.name}.*`
    const { memberEpoch } = await settled(side, {
      subscribedTopicNames: null,
      subscribedTopicRegex,
    })
    await beat(side, { memberEpoch, topics: [] })
  },
  'an invalid pattern': async side => {
    if (side.version < 1) return
    await joined({ subscribedTopicNames: null, subscribedTopicRegex: '(' })(side)
  },
  'an instance id': joined({ instanceId: 'one' }),
  'an empty instance id': joined({ instanceId: '' }),
  'an epoch without having joined': joined({ memberEpoch: 5 }),
  'a plain heartbeat': continued(() => ({})),
  'a future epoch': continued(epoch => ({ memberEpoch: epoch + 5 })),
  'an old epoch': continued(epoch => ({ memberEpoch: epoch - 1 })),
  'an epoch below -2': continued(() => ({ memberEpoch: -5 })),
  'an unknown member': continued(() => ({ memberId: 'made-up' })),
  'a member that leaves': continued(() => ({ memberEpoch: -1 })),
  'a temporary leave without an instance id': continued(() => ({ memberEpoch: -2 })),
  'a member that joins again': async side => {
    await settled(side)
    await side.request(consumerGroupHeartbeat, joining(side))
  },
  'an instance id that is in use': async side => {
    await settled(side, { instanceId: 'one' })
    const memberId = 'BBBBBBBBBBBBBBBBBBBBBB'
    await side.request(consumerGroupHeartbeat, joining(side, { instanceId: 'one', memberId }))
  },
  'a static member that rejoins': async side => {
    await settled(side, { instanceId: 'one' })
    await beat(side, { memberEpoch: -2, instanceId: 'one' })
    const memberId = 'BBBBBBBBBBBBBBBBBBBBBB'
    await side.request(consumerGroupHeartbeat, joining(side, { instanceId: 'one', memberId }))
  },
  'a group with a classic member': async side => {
    await member(side, `${side.own}-group`)
    await side.request(consumerGroupHeartbeat, joining(side))
  },
  'offsets of a member': async side => {
    const { memberEpoch, memberId } = await settled(side)
    const groupId = `${side.own}-group`
    const { full } = side.found
    for (const generationOrEpoch of [memberEpoch, memberEpoch + 1, memberEpoch - 1, -1]) {
      const partitions = [{ index: 0, offset: 3, metadata: 'here' }]
      const topics = [{ ...full, partitions }]
      await side.request(offsetCommit, { groupId, generationOrEpoch, memberId, topics }, 9)
      const query = { groupId, memberId, memberEpoch: generationOrEpoch }
      const groups = [{ ...query, topics: [{ ...full, partitions: [0] }] }]
      await side.request(offsetFetch, { groups }, 9)
    }
  },
})

const shown =
  (...groupIds: readonly string[]): Case =>
  async side => {
    for (const group of groupIds) await coordinatorOf(side, group)
    await side.request(consumerGroupDescribe, { groupIds, includeAuthorizedOperations: false })
  }

export const consumerGroupDescribeSuite = suite(consumerGroupDescribe, {
  'a group with a member': async side => {
    await settled(side)
    await shown(`${side.own}-group`)(side)
  },
  'a group whose member has left': async side => {
    const { memberId } = await settled(side)
    await side.prepare(consumerGroupHeartbeat, joining(side, { memberId, memberEpoch: -1 }), 1)
    await shown(`${side.own}-group`)(side)
  },
  'a classic group': async side => {
    await member(side, `${side.own}-group`)
    await shown(`${side.own}-group`)(side)
  },
  'a group with only offsets': async side => shown(await committed(side))(side),
  'an unknown group': shown('none-at-all'),
  'no name': side =>
    side.request(consumerGroupDescribe, { groupIds: [''], includeAuthorizedOperations: false }),
  'no groups': shown(),
})
