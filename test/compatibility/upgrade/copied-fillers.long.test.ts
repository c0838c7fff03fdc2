// Segments with fillers that 0.10.0 wrote. That release lists a copy's fillers in the chain, and has no filler markers.
//
// Areas: loglets/virtual-log, loglets/native

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { holesMax } from '../../../loglets/chain.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { runCli, startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { addFillers, fillerSpec } from './add-fillers.ts'
import { withRelease } from './releases.ts'

type Target = { readonly url: string }

const values = ['a', 'b', 'c', 'd']

const move = (target: Target, index: number, spec: string) =>
  withClient(target, client => client.admin().moveSegment(index, spec))

/** Segment 0 is a copy with a few fillers. Segment 1 is open, and has too many for 0.10.0 to copy. */
function withOldLog(work: (data: string, directory: string) => Promise<void>): Promise<void> {
  return withRelease('0.10.0', ({ cli }) =>
    withDirectory(async directory => {
      const data = join(directory, 'n1/data')
      const run = async (step: (old: Target) => Promise<void>): Promise<void> => {
        const broker = await startBrokerProcess({ cli, data, args: ['--loglet', fillerSpec] })
        try {
          await step(broker)
        } finally {
          await broker.kill('SIGTERM')
        }
      }
      await run(old => write(old, 'a'))
      await addFillers(data, 5)
      await run(async old => {
        await write(old, 'b')
        await withClient(old, client => client.admin().switchLog(fillerSpec))
        await move(old, 0, 'file')
        await write(old, 'c')
      })
      await addFillers(data, holesMax + 1)
      await run(old => write(old, 'd'))
      await work(data, directory)
    }),
  )
}

async function expectIntact(url: string): Promise<void> {
  expect(await read({ url })).toEqual(values)
  expect(await runCli(['log', 'verify', '--url', url])).toMatchObject({ code: 0 })
}

it('a copy replaces the fillers in the chain with a marker', () =>
  withOldLog(async data => {
    await using broker = await startBroker({ data, port: 0 })
    const segments = () => broker.broker['engine'].options.log.chain.segments
    expect(segments()[0]?.holes).toHaveLength(5)
    await broker.broker.switchLog('file')
    for (const index of [1, 0]) await move(broker, index, 'striped:3:file')
    expect(segments().flatMap(({ holes = [] }) => holes)).toEqual([])
    await expectIntact(broker.url)
  }))

it('the first start after the upgrade moves the log to --storage', () =>
  withOldLog(async (data, directory) => {
    const { spec: storage } = await startBucket()
    for (const dir of [data, join(directory, 'empty')]) {
      await using broker = await startBroker({ data: dir, storage, port: 0 })
      await expectIntact(broker.url)
    }
  }))

it('tiering moves both segments', () =>
  withOldLog(async data => {
    const { spec: tierTo } = await startBucket()
    await using broker = await startBroker({ data, tierTo, tierAfterMs: 1000, port: 0 })
    await withClient(broker, async client => {
      await client.admin().switchLog('file')
      await until(async () => {
        const { segments } = await client.admin().describeLog()
        return segments.slice(0, 2).every(({ tiered }) => tiered)
      })
    })
    await expectIntact(broker.url)
  }))
