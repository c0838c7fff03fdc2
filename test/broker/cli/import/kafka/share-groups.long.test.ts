// `logloom import` moves a share group of a real Kafka with its unfinished records.

import { describe, expect, it, onTestFinished } from 'vitest'
import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import { shareAcknowledge } from '../../../../../wire/kafka/messages/share.ts'
import { describeShareGroupOffsets } from '../../../../../wire/kafka/messages/share-admin.ts'
import { backendProgram } from '../../../../harness/installed.ts'
import { KafkaServers } from '../../../../support/backends/kafka-server.ts'
import { startBroker } from '../../../../support/broker/cli/cli-process.ts'
import { accept, acquiredIn } from '../../../../support/broker/kafka/share/raw-share-consumer.ts'
import { sideOf } from '../../../../support/broker/kafka/side-of.ts'
import * as share from '../../../../support/kafka/share-steps.ts'
import { expectFailure, sourceProperties } from './source.ts'

const properties = {
  ...sourceProperties,
  'share.coordinator.state.topic.num.partitions': '1',
  'share.coordinator.state.topic.replication.factor': '1',
  'share.coordinator.state.topic.min.isr': '1',
}

describe.skipIf('skip' in backendProgram('kafka'))('a share group in Kafka', () => {
  it('continues at its first unfinished record, once its members have left', async () => {
    const [kafka, broker] = await Promise.all([KafkaServers.start({ properties }), startBroker()])
    onTestFinished(() => kafka.close())
    const [host = ''] = kafka.hosts
    const source = sideOf({ broker: { port: Number(host.split(':')[1]) } })
    onTestFinished(() => source.close())
    const member = await share.shareMember(source)
    const { groupId, topic } = member
    expect(acquiredIn(await share.acquire(source, member))).toEqual(['0:0-4#1'])
    await source.prepare(shareAcknowledge, share.sessionOf(member, -1, [0, 1, accept]), 1)
    await source.requestUntil(
      describeShareGroupOffsets,
      { groups: [{ groupId, topics: null }] },
      0,
      ({ groups }) => groups[0]?.topics[0]?.partitions[0]?.startOffset === 2,
    )

    const cutOver = ['import', `kafka://${host}`, '--cutover']
    expectFailure(
      await broker.run([...cutOver, '--timeout', '1s']),
      /the group test-group has members/,
    )
    await share.leaveShareGroup(source, member)
    expect((await broker.run(cutOver)).stdout).toMatch(/^test-group +1$/m)

    const target = sideOf({ broker })
    onTestFinished(() => target.close())
    const { topics } = await target.prepare(metadata, { topics: [{ name: topic.name }] }, 12)
    const copy = { name: topic.name, topicId: topics[0]?.topicId ?? '' }
    const moved = await share.joinShareGroup(target, groupId, copy)
    expect(acquiredIn(await share.acquire(target, moved))).toEqual(['0:2-4#1'])
  })
})
