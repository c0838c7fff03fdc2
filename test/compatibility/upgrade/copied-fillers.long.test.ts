// Segments with fillers that 0.10.0 wrote. That release lists a copy's fillers in the chain, and has no filler markers.
//
// Areas: loglets/virtual-log, loglets/native

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { holesMax, type Segment } from '../../../loglets/chain.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { cliPath, runCli, startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { addFillers, fillerSpec } from './add-fillers.ts'
import { readStoredChain } from './operations-gates.ts'
import { importFrom } from './release.ts'
import { buildRelease, withRelease } from './releases.ts'

const values = ['a', 'b', 'c', 'd']

const move = (url: string, index: number, spec: string) =>
  withClient({ url }, client => client.admin().moveSegment(index, spec))

/** Segment 0 is a copy with a few fillers. Segment 1 is open, and has too many for 0.10.0 to copy. */
function withOldLog(
  work: (data: string, oldCli: string, directory: string) => Promise<void>,
): Promise<void> {
  return withRelease('0.10.0', ({ cli }) =>
    withDirectory(async directory => {
      const data = join(directory, 'n1/data')
      const run = async (step: (url: string) => Promise<void>): Promise<void> => {
        const broker = await startBrokerProcess({ cli, data, args: ['--loglet', fillerSpec] })
        try {
          await step(broker.url)
        } finally {
          await broker.kill('SIGTERM')
        }
      }
      await run(url => write({ url }, 'a'))
      await addFillers(data, 5)
      await run(async url => {
        await write({ url }, 'b')
        await withClient({ url }, client => client.admin().switchLog(fillerSpec))
        await move(url, 0, 'file')
        await write({ url }, 'c')
      })
      await addFillers(data, holesMax + 1)
      await run(url => write({ url }, 'd'))
      await work(data, cli, directory)
    }),
  )
}

async function expectIntact(url: string): Promise<void> {
  expect(await read({ url })).toEqual(values)
  expect(await runCli(['log', 'verify', '--url', url])).toMatchObject({ code: 0 })
}

it('a cluster writes no filler marker until its last node is upgraded', () =>
  withOldLog(async (data, cli, directory) => {
    const cluster = await ClusterOfProcesses.start(directory, 3, { cli })
    const [first = '', , last = ''] = cluster.urls
    const restart = async (node: number, build: string): Promise<void> => {
      await cluster.kill(node, 'SIGTERM')
      await cluster.startNode(node, build)
      await until(() => cluster.isHealthy())
    }
    const segments = () => readStoredChain(data)['segments'] as readonly Segment[]
    try {
      await until(() => cluster.isHealthy())
      await restart(0, cliPath)
      await move(first, 0, 'striped:2:native')
      await expect(move(first, 1, 'native')).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
        message: expect.stringContaining('upgrade n2, n3'),
      })
      await restart(0, cli)
      expect(segments()[0]?.holes).toHaveLength(5)
      await expectIntact(first)

      for (const node of [0, 1, 2]) await restart(node, cliPath)
      for (const index of [1, 0]) await move(first, index, 'striped:3:native')
      await until(() => segments().every(({ holes }) => holes === undefined))
      await expectIntact(last)
      const old = (await importFrom(
        buildRelease('0.10.0'),
        'loglets/index.js',
      )) as typeof import('../../../loglets/chain.ts')
      expect(() => old.decodeChain(Buffer.from(JSON.stringify(readStoredChain(data))))).toThrow(
        'upgrade logloom',
      )
    } finally {
      await cluster.close()
    }
  }))

it('the first start after the upgrade moves the log to --storage', () =>
  withOldLog(async (data, _, directory) => {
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
