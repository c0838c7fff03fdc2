// Any name that Kafka accepts identifies the same group in all protocols.

import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { groupNameBytesMax } from '../../../wire/group-name.ts'
import { deleteGroups } from '../../../wire/kafka/messages/groups.ts'
import { offsetCommit } from '../../../wire/kafka/messages/offsets.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { makeTopic, member, write } from '../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

const longest = 'x'.repeat(groupNameBytesMax)
const short = ['a b', 'a%20b', ' ', 'größe/订单?#', '"\\\n\0\u001b[2J', '😀', '\uFEFFa']
const names = [...short, '', `\uFEFF${'é'.repeat(200)}`, longest, `${longest.slice(1)}y`]

it('keeps the names through Kafka, the SDK, HTTP, metrics, a restart and a snapshot', async () => {
  const directory = temporaryDirectory()
  const options = { loglet: 'file', data: join(directory, 'data'), groupInitialRebalanceDelayMs: 0 }
  let server = await startKafkaBroker(options)
  onTestFinished(() => server.close())
  const side = sideOf(server)
  const { name } = await makeTopic(side, 'orders')
  await write(side, { name, index: 0 }, { count: names.length })
  const commit = async (groupId: string, offset: number) => {
    const topics = [{ name, partitions: [{ index: 0, offset, metadata: '' }] }]
    const request = { groupId, memberId: '', generationOrEpoch: -1, topics }
    return (await side.request(offsetCommit, request, 8)).topics[0]?.partitions[0]?.errorCode
  }
  for (const [offset, group] of names.entries()) expect(await commit(group, offset)).toBe(0)
  await member(side, longest)
  // The error message quotes the name, and must still fit in a string.
  const [kept] = (await side.request(deleteGroups, { groupIds: [longest] }, 3)).groups
  expect(kept?.errorCode).toBe(kafkaError.nonEmptyGroup)
  expect(Buffer.byteLength(kept?.errorMessage ?? '')).toBe(groupNameBytesMax)
  side.close()
  await server.close()
  server = await startKafkaBroker(options)

  const http = `http://127.0.0.1:${server.broker.port}`
  for (const group of short) {
    const response = await fetch(`${http}/groups/${encodeURIComponent(group)}`)
    expect(await response.json()).toMatchObject({ group })
  }
  const metrics = (await (await fetch(`${http}/metrics`)).text()).split('\n')
  const series = metrics.filter(line => line.startsWith('logloom_consumer_group_members{'))
  expect(series).toHaveLength(names.length)
  expect(Math.max(...series.map(line => line.length))).toBeLessThan(300)

  const file = join(directory, 'snapshot')
  await connected(server.broker.url, client => createSnapshot(client, file))
  await server.close()
  server = await startKafkaBroker()
  await connected(server.broker.url, async client => {
    await restoreSnapshot(client, file)
    const describe = (group: string) => client.call('describeGroup', { group })
    for (const [offset, group] of names.entries())
      expect(await describe(group)).toMatchObject({ group, partitions: [{ offset }] })
    await expect(describe('é'.repeat(16_384))).rejects.toMatchObject({
      code: 'INVALID_GROUP',
    })
  })
})
