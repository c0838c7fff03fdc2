// Requests of jobs that the SDK does not send, or sends only in a race.

import { expect, it } from 'vitest'
import { type Frame, RawClient } from '../../../../support/broker/gateway/raw-client.ts'
import { useSnapshotFixture } from '../../../../support/broker/snapshot/fixture.ts'

const fixture = useSnapshotFixture()
const topic = 'work'
const group = 'work.workers'
const value = Buffer.from('v')

async function start() {
  const running = await fixture.broker({ loglet: 'memory' })
  const client = await RawClient.connect(running.url)
  fixture.open.push(client)
  await client.call('openJobs', { topic, worker: true })
  const commit = async (action: Frame, more: Frame = {}): Promise<unknown> =>
    (await client.call('commitJobs', { jobs: [{ topic, ...action }], ...more }))['jobs']
  return { client, commit }
}

it('does not start a cancelled job for a worker that has lost it to another', async () => {
  const { client, commit } = await start()
  const record = { topic, partition: 0, offset: 0 }
  await commit({ type: 'add', id: 'a', value })
  await client.call('openShareGroup', { group, topics: [topic], autoOffsetReset: 'earliest' })
  await client.call('shareFetch', { group, memberId: 'slow', recordLockDurationMs: 1 })
  expect(await commit({ type: 'cancel', id: 'a' })).toEqual([true])
  await client.call('shareFetch', { group, memberId: 'fast', maxWaitMs: 30_000 })
  const ack = { group, memberId: 'fast', records: [{ ...record, type: 'accept' }] }
  await commit({ type: 'complete', id: 'a', ...record }, { ack })
  expect(await commit({ type: 'start', id: 'a', ...record })).toEqual([false])
})

it('rejects a sequence that another kind of command has used', async () => {
  const { client } = await start()
  const { producerId: id, producerEpoch: epoch } = await client.call('initProducer')
  const producer = { id, epoch, sequence: 0 }
  await client.call('createTopic', { topic: 'other', producer })
  const jobs = [{ type: 'add', topic, value }]
  expect(await client.errorOf('commitJobs', { jobs, producer })).toMatchObject({
    code: 'INVALID_REQUEST',
    field: 'producer',
  })
})
