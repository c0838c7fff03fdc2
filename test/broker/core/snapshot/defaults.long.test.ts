// What `logloom snapshot` does without options: restored records stay, and no offset is used twice.
//
// Areas: broker/cli/snapshot, broker/core/state/restore, broker/service/admin

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { type BrokerUnderTest, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { corrupt } from '../../../support/broker/data-copies.ts'
import { daysLater } from '../../../support/broker/later-clock.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const jump = 2 ** 32

async function withSnapshot() {
  const source = await startBroker()
  await source.run(['produce', 'orders'], { input: 'first\nsecond\n' })
  await source.run(['quota', 'set', 'User:a', '--connections', '5'])
  const file = join(temporaryDirectory(), 'one.snapshot')
  expect(await source.run(['snapshot', 'create', file])).toMatchObject({ code: 0 })
  const restore = (to: BrokerUnderTest, ...flags: readonly string[]) =>
    to.run(['snapshot', 'restore', file, ...flags])
  return { source, restore }
}

async function offsetOfNextWrite({ url }: BrokerUnderTest, topic: string): Promise<number> {
  await using client = await connect(url)
  return (await client.producer().send(topic, { value: 'new' })).offset
}

it.each([
  { flags: [], topic: 'orders', next: jump + 2, first: jump + 2 },
  { flags: ['--topic', 'orders'], topic: 'orders', next: jump + 2, first: 0 },
  { flags: ['--move'], topic: 'orders', next: 2, first: 0 },
  { flags: ['--prefix', 'old-'], topic: 'old-orders', next: 2, first: 0 },
  { flags: ['--offset-jump', '10'], topic: 'orders', next: 12, first: 12 },
])('with $flags, continues at $next and starts new topics at $first', async o => {
  const { restore } = await withSnapshot()
  const target = await startBroker()
  expect(await restore(target, ...o.flags)).toMatchObject({ code: 0 })
  expect(await offsetOfNextWrite(target, o.topic)).toBe(o.next)
  expect(await offsetOfNextWrite(target, 'later')).toBe(o.first)
})

it('keeps the records of an old snapshot, and starts above the restores of earlier days', async () => {
  const { restore } = await withSnapshot()
  const args = ['--retention-check-interval-ms', '20']
  const target = await startBroker({ args, env: daysLater(8) })
  expect(await restore(target)).toMatchObject({ code: 0 })
  // Once this record has expired, retention has seen the restored ones.
  await target.run(['topic', 'create', 'marker', '--config', 'retention.ms=1s'])
  await target.run(['produce', 'marker'], { input: 'x\n' })
  const read = async (topic: string) => (await target.run(['consume', topic, '-e'])).stdout
  await expect.poll(() => read('marker')).toBe('')
  expect(await read('orders')).toBe('first\nsecond\n')
  expect(await offsetOfNextWrite(target, 'orders')).toBe(9 * jump + 2)
})

it('does not bring back the deleted permissions of its own log', async () => {
  const { source, restore } = await withSnapshot()
  await source.run(['topic', 'delete', 'orders', '--yes'])
  const rejected = await restore(source, '--with-security')
  expect(rejected).toMatchObject({ code: 1, stderr: expect.stringContaining('revoked API keys') })
  expect(await restore(source)).toMatchObject({ code: 0, stderr: '' })
})

it('fails after writing a snapshot that lacks unreadable records, unless that is forced', async () => {
  const { source } = await withSnapshot()
  await source.stop()
  corrupt(source.data, 'second')
  const damaged = await startBroker({ data: source.data })
  const create = (file: string, ...flags: readonly string[]) =>
    damaged.run(['snapshot', 'create', file, ...flags])
  const file = join(temporaryDirectory(), 'two.snapshot')
  expect(await create(file)).toMatchObject({ code: 1, stderr: expect.stringContaining('LOG_LOST') })
  expect(existsSync(file)).toBe(true)
  expect(await create(`${file}.forced`, '--force')).toMatchObject({ code: 0 })
})
