// A member of each group protocol in a cluster, before and after its coordinator stops.

import { expect, it, onTestFinished } from 'vitest'
import { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import { heartbeat } from '../../../wire/kafka/messages/groups.ts'
import { offsetCommit, offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { addOffsetsToTxn, txnOffsetCommit } from '../../../wire/kafka/messages/transactions.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { beatOf, groupProtocols, joinWith } from '../../support/kafka/members.ts'
import type { Side } from '../../support/kafka/side.ts'
import { end, makeTopic, transactional, write } from '../../support/kafka/steps.ts'

it.each(groupProtocols)(
  'a member with group.protocol=%s commits through a failover',
  async protocol => {
    const nodes = await ThreeNodes.prepare()
    const sides: Side[] = []
    onTestFinished(async () => {
      for (const side of sides) side.close()
      await nodes.close()
    })
    const options = { loglet: 'native', groupInitialRebalanceDelayMs: 0 }
    await nodes.startAll(() => options)
    const running = () => [...nodes.running]
    const groupId = 'test-group'
    const coordinator = () => {
      const found = running().find(([, { broker }]) => broker.coordinator(groupId)?.isSelf)
      return found ?? expect.unreachable('the group has no coordinator')
    }
    const settled = () => Promise.all(running().map(([, { broker }]) => broker.fresh()))
    await settled()
    const admin = sideOf({ broker: coordinator()[1] })
    sides.push(admin)
    const full = await makeTopic(admin, 'full', 2)
    await write(admin, { name: full.name, index: 0 }, { count: 10 })
    const connect = async (): Promise<Side> => {
      await settled()
      const side = sideOf({ broker: coordinator()[1] }, { full })
      sides.push(side)
      return side
    }
    let side = await connect()
    const member = await joinWith(side, protocol)
    const at = (offset: number) => [
      { name: full.name, partitions: [{ index: 0, offset, leaderEpoch: 0, metadata: '' }] },
    ]
    const stored = async () => {
      const { topics } = await side.request(offsetFetch, { groupId, topics: null }, 7)
      return topics[0]?.partitions[0]
    }

    await side.request(offsetCommit, { ...member, topics: at(2) }, 9)
    expect(await stored()).toMatchObject({ offset: 2, leaderEpoch: 0 })

    const producer = await transactional(side)
    await side.request(addOffsetsToTxn, { ...producer, groupId }, 3)
    await side.request(txnOffsetCommit, { ...producer, ...member, topics: at(5) }, 3)

    await nodes.stop(coordinator()[0])
    side = await connect()
    await end(side, producer, true)
    expect(await stored()).toMatchObject({ offset: 5, leaderEpoch: 0 })
    await side.request(offsetCommit, { ...member, topics: at(8) }, 9)
    expect(await stored()).toMatchObject({ offset: 8 })
    const { generationOrEpoch: generationId } = member
    const beat =
      protocol === 'classic'
        ? await side.request(heartbeat, { ...member, generationId }, 4)
        : await side.request(consumerGroupHeartbeat, beatOf(member, generationId), 1)
    expect(beat.errorCode).toBe(0)
  },
  60_000,
)
