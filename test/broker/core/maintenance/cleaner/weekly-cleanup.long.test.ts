// With default settings, deleted records leave the disk of a quiet broker within eight days.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { type BrokerUnderTest, startBroker } from '../../../../support/broker/cli/cli-process.ts'
import { daysLater } from '../../../../support/broker/later-clock.ts'

const args = ['--retention-check-interval-ms', '50', '--log-cleaner-backoff-ms', '50']
const forever = ['--config', 'retention.ms=-1']

/** Undefined if a file was deleted during the search. */
function isStored({ data }: BrokerUnderTest, text: string): boolean | undefined {
  try {
    return readdirSync(data, { recursive: true, withFileTypes: true }).some(
      entry => entry.isFile() && readFileSync(join(entry.parentPath, entry.name)).includes(text),
    )
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw error
  }
}

/** A broker whose oldest record stays, so that only a rewrite can remove later ones. */
async function withOldRecord(): Promise<BrokerUnderTest> {
  const broker = await startBroker({ args, env: daysLater(0) })
  await broker.run(['topic', 'create', 'kept', ...forever])
  await broker.run(['produce', 'kept'], { input: 'still here\n' })
  return broker
}

const segmentsOf = async (broker: BrokerUnderTest): Promise<readonly { index: number }[]> =>
  JSON.parse((await broker.run(['log', 'describe', '--format', 'json'])).stdout).segments
const passEightDays = (broker: BrokerUnderTest) => process.kill(broker.pid, 'SIGUSR2')
const passTwoHours = (broker: BrokerUnderTest) => process.kill(broker.pid, 'SIGWINCH')

/** The rewritten segment stays for the default history window, which starts with the rewrite's restore point. */
async function untilRemoved(broker: BrokerUnderTest, text: string): Promise<void> {
  const isRemoved = async (): Promise<boolean> => {
    await broker.run(['health'])
    passTwoHours(broker)
    return isStored(broker, text) === false
  }
  await expect.poll(isRemoved).toBe(true)
}

const deletions: Record<string, readonly (readonly string[])[]> = {
  'a deleted topic': [['topic', 'delete', 'users', '--yes']],
  'a trimmed record': [['topic', 'trim', 'users', '--partition', '0', '--before', '1', '--yes']],
  'an expired record': [['topic', 'alter', 'users', '--config', 'retention.ms=7d', '--yes']],
}

it.each(Object.entries(deletions))('removes %s, also across a restart', async (_, commands) => {
  const first = await withOldRecord()
  await first.run(['topic', 'create', 'users', ...forever])
  await first.run(['produce', 'users'], { input: 'personal data\n' })
  for (const command of commands) expect(await first.run(command)).toMatchObject({ code: 0 })
  await first.stop()
  const broker = await startBroker({ args, data: first.data, env: daysLater(0) })
  expect(isStored(broker, 'personal data')).toBe(true)
  passEightDays(broker)
  await expect.poll(() => segmentsOf(broker)).toHaveLength(2)
  await untilRemoved(broker, 'personal data')
  expect((await broker.run(['consume', 'kept', '-e'])).stdout).toBe('still here\n')
})

it('rewrites once for a deletion, and not for the weeks without one', async () => {
  const broker = await withOldRecord()
  const passAndDelete = async (): Promise<void> => {
    passEightDays(broker)
    await broker.run(['produce', 'users'], { input: 'personal data\n' })
    await broker.run(['topic', 'delete', 'users', '--yes'])
  }
  passEightDays(broker)
  await broker.run(['health'])
  await passAndDelete()
  passEightDays(broker)
  await untilRemoved(broker, 'personal data')
  const rewritten = await segmentsOf(broker)
  for (let week = 0; week < 3; week++) {
    passEightDays(broker)
    await broker.run(['produce', 'kept'], { input: 'more\n' })
  }
  expect((await segmentsOf(broker)).map(({ index }) => index)).toEqual(
    rewritten.map(({ index }) => index),
  )
})

it('keeps a deleted topic restorable for the whole history window', async () => {
  const broker = await withOldRecord()
  expect(await broker.run(['history', 'set', '20d'])).toMatchObject({ code: 0 })
  passEightDays(broker)
  await broker.run(['produce', 'users'], { input: 'personal data\n' })
  await broker.run(['topic', 'delete', 'users', '--yes'])
  for (let week = 0; week < 2; week++) {
    passEightDays(broker)
    await broker.run(['health'])
  }
  await expect.poll(() => segmentsOf(broker)).toHaveLength(2)
  const [, undo = ''] =
    /undo: logloom (restore.*)/.exec((await broker.run(['history'])).stdout) ?? []
  expect(await broker.run(undo.split(' '))).toMatchObject({ code: 0 })
  expect((await broker.run(['consume', 'users', '-e'])).stdout).toBe('personal data\n')
})
