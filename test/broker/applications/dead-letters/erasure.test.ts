// A replay does not bring back a record that compaction has erased.

import { describe, expect, it, onTestFinished } from 'vitest'
import { deadLetterState } from '../../../../broker/applications/dead-letters/state/machine.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { collectWarnings } from '../../../client/warnings.ts'
import { until } from '../../../support/until.ts'
import { caughtUp, failAll, pending, readAll } from './helpers.ts'

const keys = ['ann', 'bob', 'cy']
const config = { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1' }

/** The record of each key has failed. */
async function start(kind: 'group' | 'queue') {
  const running = await startBroker({ loglet: 'memory', port: 0, logCleanerBackoffMs: 20 })
  const client = await connect(running.url)
  onTestFinished(() => client.close().then(() => running.close()))
  const admin = client.admin()
  await admin.createTopic('orders', { config })
  for (const key of keys) await client.producer().send('orders', { key, value: key })
  await failAll(client, kind, 'g', keys.length)
  const erase = async (erased: readonly string[]): Promise<void> => {
    for (const key of erased) await client.producer().send('orders', { key, value: null })
    const isLeft = ({ value }: { value: unknown }): boolean => erased.includes(value as string)
    await until(async () => !(await readAll(client, 'orders')).some(isLeft))
  }
  const receive = async (): Promise<readonly unknown[]> => {
    const seen: unknown[] = []
    const member =
      kind === 'group'
        ? client.consumer({ groupId: 'g', topics: 'orders', autoCommitIntervalMs: 10 })
        : client.queue({ group: 'g', topics: 'orders' })
    const handling = member.run(({ value }) => void seen.push(value))
    await caughtUp(client, 'g')
    await Promise.all([member.close(), handling])
    return seen.filter(value => value !== null)
  }
  return { running, client, erase, receive, replay: () => admin.replayDeadLetters('dlq') }
}

describe.each(['group', 'queue'] as const)('a %s', kind => {
  describe.each([[['ann']], [['cy']], [keys]])('with tombstones for %j', erased => {
    const kept = keys.filter(key => !erased.includes(key))

    it('does not get the erased records of an earlier replay', async () => {
      const warnings = collectWarnings()
      const { erase, receive, replay } = await start(kind)
      expect(await replay()).toMatchObject({ replayed: 3 })
      await erase(erased)
      expect(await receive()).toEqual(kept)
      expect(warnings).toEqual([])
    })

    it('does not get them from a later replay, which finishes their letters', async () => {
      const { client, erase, receive, replay } = await start(kind)
      await erase(erased)
      expect(await replay()).toEqual({
        replayed: kept.length,
        skipped: 0,
        warnings: expect.arrayContaining([expect.stringContaining('compaction has erased')]),
      })
      expect(await pending(client)).toEqual([])
      expect(await receive()).toEqual(kept)
    })
  })
})

it('counts no erased replay in the lag of a stopped group', async () => {
  const { client, erase, replay } = await start('group')
  await replay()
  await erase(keys)
  const { partitions } = await client.admin().describeGroup('g')
  expect(partitions.map(({ replaying }) => replaying)).toEqual([undefined])
})

it('lets a new member continue with its topic after a replay that has only a gap', async () => {
  const { client, erase, receive, replay } = await start('group')
  const other = client.consumer({ groupId: 'g', topics: 'other' })
  await other.join()
  await replay()
  await erase(keys)
  await other.close()
  expect(await receive()).toEqual([])
})

it('replays the letters of a deleted topic, whatever its successor has compacted', async () => {
  const { client, erase, replay } = await start('group')
  await client.admin().deleteTopic('orders')
  await client.admin().createTopic('orders', { config })
  await client.producer().send('orders', { key: 'dee', value: 'dee' })
  await erase(['dee'])
  expect(await replay()).toMatchObject({ replayed: 3 })
})

it('rejects a replay in apply if an original was compacted after its check', async () => {
  const { running, erase } = await start('group')
  const idOf = (name: string): number => running.broker.topicByName(name)?.id ?? 0
  const prepare = () =>
    running.broker.machineOf(deadLetterState).prepare({
      type: 'markReplayed',
      topicId: idOf('dlq'),
      partition: 0,
      targetId: new Uint8Array(16),
      ranges: [[0, 1]],
      originals: { topicId: idOf('orders'), batches: [[0, 0, 1]] },
    })
  expect(prepare()).toBeTypeOf('function')
  await erase(['ann'])
  expect(prepare()).toMatchObject({ code: 'CONFLICT' })
})
