// Requests of jobs that the SDK does not send, or sends only in a race.

import { expect, it, vi } from 'vitest'
import { jobState } from '../../../../broker/applications/jobs/state/machine.ts'
import { listed } from '../../../support/broker/applications/jobs/helpers.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { type Frame, RawClient } from '../../../support/broker/gateway/raw-client.ts'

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
  return { client, commit, broker: running.broker, url: running.url }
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

it('shares a batch among new ids, and proposes again if a concurrent request adds one of them', async () => {
  const { client, commit, broker, url } = await start()
  const { producerId: id, producerEpoch: epoch } = await client.call('initProducer')
  const add = async (sequence: number, ids: string): Promise<unknown> => {
    const jobs = ids.split('').map(each => ({ type: 'add', topic, id: each, value }))
    return (await client.call('commitJobs', { jobs, producer: { id, epoch, sequence } }))['jobs']
  }
  const propose = broker.propose.bind(broker)
  const spy = vi.spyOn(broker, 'propose')
  expect(await add(0, 'abcad')).toEqual([true, true, true, false, true])
  expect(spy.mock.lastCall).toMatchObject([
    { batches: [3, 1, 1].map(count => ({ header: { count } })) },
  ])
  spy.mockImplementationOnce(async command => {
    await commit({ type: 'add', id: 'f', value })
    return propose(command)
  })
  for (const _ of ['first', 'resent']) expect(await add(1, 'efg')).toEqual([true, false, true])
  const jobs = await listed((await fixture.clientOf(url)).jobs(topic), 'waiting')
  expect(jobs.map(job => job.id).join('')).toBe('abcdfeg')
  const { view } = broker.machineOf(jobState)
  for (const job of jobs) expect(view.row(1, job.id ?? '')?.position?.offset).toBe(job.offset)
})

it('refuses an acknowledgment that names an earlier topic', async () => {
  const { client, commit } = await start()
  const member = { group, memberId: 'm' }
  await client.call('deleteTopic', { topic })
  const { topicId } = await client.call('openJobs', { topic })
  await commit({ type: 'add', value })
  await client.call('openShareGroup', { group, topics: [topic], autoOffsetReset: 'earliest' })
  expect(await client.call('shareFetch', member)).toMatchObject({ records: [{ topicId }] })
  const accept = (id: unknown) =>
    client.call('shareAcknowledge', {
      ...member,
      records: [{ topic, topicId: id, partition: 0, offset: 0, type: 'accept' }],
    })
  expect([await accept(1), await accept(topicId)]).toMatchObject([
    { refused: [{ offset: 0 }] },
    { refused: [] },
  ])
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
