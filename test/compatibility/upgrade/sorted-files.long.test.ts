// Sorted files, and 0.23.0, which cannot read them.
//
// Areas: loglets/file, loglets/native, broker/core/maintenance/sorting

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isSortedHeader } from '../../../loglets/file/format.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { createKeyed, fetchKeyed, writeKeyed } from '../../support/broker/start/keyed-topic.ts'
import { untilSorted } from '../../support/broker/until-sorted.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { withRelease } from './releases.ts'

const oldLevel = 31
const load = { requests: 60, batchRecords: 2, inFlight: 1 }
const records = load.requests * load.batchRecords

function filesIn(data: string, suffix: string): readonly string[] {
  const root = join(data, 'loglets')
  return readdirSync(root).flatMap(id =>
    readdirSync(join(root, id)).flatMap(name =>
      name.endsWith(suffix) ? join(root, id, name) : [],
    ),
  )
}

const countSorted = (data: string): number =>
  filesIn(data, '.log').filter(path => isSortedHeader(readFileSync(path))).length

async function expectRecords(url: string, count: number): Promise<void> {
  for (const partition of [0, 57, 99])
    await until(async () => (await fetchKeyed(url, partition)).records === count)
}

const verify = (url: string): Promise<unknown> =>
  withClient({ url }, client => client.admin().verifyLog())

it('a broker that is killed again and again while it sorts the files of 0.23.0 loses nothing', () =>
  withRelease('0.23.0', ({ cli }) =>
    withDirectory(async data => {
      const args = ['--loglet', 'file,segment.bytes=100000', '--tail-cache-bytes', '0']
      const old = await startBrokerProcess({ data, cli, args })
      await createKeyed(old.url, oldLevel)
      await writeKeyed(old.url, { ...load, requests: 10 * load.requests })
      await old.kill('SIGKILL')
      for (let round = 0; round < 4; round++) {
        const [before, broker] = [countSorted(data), await startBrokerProcess({ data })]
        const isDone = (): boolean => countSorted(data) >= filesIn(data, '.log').length - 3
        await until(() => countSorted(data) > before || isDone())
        await broker.kill('SIGKILL')
      }
      const broker = await startBrokerProcess({ data })
      try {
        await untilSorted(broker, 0)
        expect(countSorted(data)).toBeGreaterThan(filesIn(data, '.log').length / 2)
        await expectRecords(broker.url, 10 * records)
        expect(await verify(broker.url)).toMatchObject({ ok: true })
        await until(() => filesIn(data, '.tmp').length === 0)
      } finally {
        await broker.kill('SIGTERM')
      }
    }),
  ))
