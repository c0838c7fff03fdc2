import { expect, it, onTestFinished } from 'vitest'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import { ConsumerMember } from '../../compatibility/kafka/compare/cases/migration.ts'
import { requestOnce, sideOf, withSide } from '../../support/broker/kafka/side-of.ts'
import { beatOf } from '../../support/kafka/members.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

it('asks once for a full heartbeat if a member may never have got its revoked partitions', async () => {
  const data = temporaryDirectory()
  let server = await startKafkaBroker({ data, loglet: 'file' })
  const full = await withSide(server.broker.url, admin => makeTopic(admin, 'full', 4))
  let side = sideOf(server, { full })
  onTestFinished(async () => {
    side.close()
    await server.close()
  })
  const [leaving, unaware, waiting] = [
    new ConsumerMember(side, 'A'),
    new ConsumerMember(side, 'B'),
    new ConsumerMember(side, 'C'),
  ]
  await leaving.heartbeat()
  await unaware.heartbeat()
  await leaving.heartbeat(-1)
  await waiting.heartbeat()
  side.close()
  await server.close()

  server = await startKafkaBroker({ data, loglet: 'file' })
  side = sideOf(server, { full })
  unaware.side = side
  waiting.side = side
  const request = beatOf(
    { groupId: 'test-group', instanceId: null, memberId: 'B'.repeat(22) },
    unaware.epoch,
  )
  const heartbeat = async () =>
    (await requestOnce(side, consumerGroupHeartbeat, request, 1)).errorCode
  expect([await heartbeat(), await heartbeat(), await heartbeat()]).toEqual([
    0,
    kafkaError.coordinatorNotAvailable,
    0,
  ])
  await unaware.heartbeat()
  await waiting.heartbeat()
  expect(waiting.owned).toHaveLength(2)
})
