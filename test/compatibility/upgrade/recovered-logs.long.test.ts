// Logs that release 0.15.0 has recovered replay to the same state in this build, although a recovery now does more.
//
// Areas: broker/core/state/history

import { execFile } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import * as current from '../../../broker/index.ts'
import {
  copyPrefix,
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { copyAfterPowerCut } from '../../support/broker/data-copies.ts'
import { untilMirrored } from '../../support/broker/start/mirrored.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { importFrom } from './release.ts'
import { buildRelease } from './releases.ts'

type Build = Pick<typeof current, 'startBroker'>

const loadRelease = (): Promise<Build> =>
  importFrom(buildRelease('0.15.0'), 'broker/index.js') as Promise<Build>

async function start(
  build: Build,
  options: current.StartBrokerOptions,
): Promise<current.RunningBroker> {
  const broker = await build.startBroker({ port: 0, data: temporaryDirectory(), ...options })
  onTestFinished(() => broker.close())
  return broker
}

/** Uses each kind of id that a recovery now skips: of a topic, a producer, an epoch and a generation. */
async function useIds(broker: current.RunningBroker, value: string): Promise<void> {
  await send(broker, value)
  await withClient(broker, async client => {
    await client.transaction(tx => tx.send(value, { value }), { transactionalId: 'tx' })
    for await (const record of client.consumer({
      groupId: 'g',
      topics: value,
      autoOffsetReset: 'earliest',
    })) {
      await record.commit()
      break
    }
  })
}

/** `copy` makes a copy of the log whose state must be rebuilt from its entries. */
async function expectSameReplay(
  release: Build,
  copy: (name: string) => current.StartBrokerOptions,
): Promise<void> {
  const [old, upgraded] = [await start(release, copy('old')), await start(current, copy('new'))]
  expect(old.broker.replayed.applied).toBeGreaterThan(10)
  expect(upgraded.broker.replayed).toEqual(old.broker.replayed)
  await send(upgraded, 'upgraded')
  expect(await readAll(upgraded)).toEqual(['before', 'after', 'upgraded'])
}

function copyLog(source: string): current.StartBrokerOptions {
  const data = temporaryDirectory()
  cpSync(source, data, { recursive: true })
  rmSync(join(data, 'state'), { recursive: true })
  return { data }
}

it.each(['primary', 'both'] as const)('replays a promotion with acks from %s', async acks => {
  const [release, brokers] = [await loadRelease(), await storageBrokers()]
  const primary = await start(release, {})
  await primary.broker.changeMirror({ action: 'start', spec: brokers.spec(), acks })
  await untilMirrored(primary)
  await useIds(primary, 'before')
  await primary.close()
  const promoted = await start(release, { storage: brokers.spec(), promote: true })
  await useIds(promoted, 'after')
  // Its shutdown would store a checkpoint after the last entry.
  for (const name of ['old', 'new']) copyPrefix(brokers, name)
  await expectSameReplay(release, name => ({ storage: brokers.spec(name) }))
})

it('replays a power cut', async () => {
  const [release, first, data] = [await loadRelease(), temporaryDirectory(), temporaryDirectory()]
  await useIds(await start(release, { data: first, loglet: 'file,sync=60000ms' }), 'before')
  copyAfterPowerCut(first, data)
  const recovered = await start(release, { data })
  await useIds(recovered, 'after')
  await recovered.close()
  await expectSameReplay(release, () => copyLog(data))
})

it('replays the restore of a snapshot', async () => {
  const [release, data, file] = [
    await loadRelease(),
    temporaryDirectory(),
    join(temporaryDirectory(), 'a.snapshot'),
  ]
  const cli = join(buildRelease('0.15.0'), 'broker/cli/logloom.cjs')
  const [source, restored] = [await start(release, {}), await start(release, { data })]
  await useIds(source, 'before')
  await promisify(execFile)(process.execPath, [
    cli,
    '--url',
    source.url,
    'snapshot',
    'create',
    file,
  ])
  await promisify(execFile)(process.execPath, [
    cli,
    '--url',
    restored.url,
    'snapshot',
    'restore',
    file,
  ])
  await useIds(restored, 'after')
  await restored.close()
  await expectSameReplay(release, () => copyLog(data))
})
