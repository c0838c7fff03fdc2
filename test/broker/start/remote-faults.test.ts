// Temporarily wrong responses from remote storage cause no data loss.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { gapRetryMs, RemoteGaps } from '../../../broker/core/engine/remote-gaps.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import type { Chain } from '../../../loglets/chain.ts'
import { lsn } from '../../../loglets/contract.ts'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { type Bucket, read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { errorResponse, type FakeResponse } from '../../support/loglets/s3/fake-s3.ts'

const scene = useSnapshotFixture()
const values = ['first', 'second', 'third']
const start = (options = {}): Promise<RunningBroker> =>
  scene.broker({ data: join(scene.directory, 'data'), ...options })

function flipped(block: Buffer): FakeResponse {
  const body = Buffer.from(block)
  const at = body.indexOf('second')
  body[at] = body.readUInt8(at) ^ 1
  return { status: 200, body }
}

/** A stopped broker with `values` in a sealed segment. The next `times` reads of the second one get the fault. */
async function withFault(fault: (block: Buffer) => FakeResponse, times: number): Promise<Bucket> {
  const s3 = await startBucket()
  const running = await start({ loglet: s3.spec, tierCacheBytes: 0 })
  await write(running, ...values)
  await running.broker.sealLog()
  await running.close()
  let left = times
  s3.before = ({ method, key }) => {
    const block = method === 'GET' ? s3.objects.get(key) : undefined
    return block?.includes('second') === true && left-- > 0 ? fault(block) : undefined
  }
  return s3
}

it.each([
  ['a 404', () => errorResponse(404, 'NoSuchKey')],
  ['a flipped bit', flipped],
])('rebuilds the whole state despite %s', async (_, fault) => {
  await withFault(fault, 3)
  rmSync(join(scene.directory, 'data', 'state'), { recursive: true })
  expect(await read(await start())).toEqual(values)
})

it('does not cache a corrupt batch', async () => {
  await withFault(flipped, 1)
  const running = await start()
  await expect(read(running)).rejects.toMatchObject({ code: 'LOG_LOST' })
  expect(await read(running)).toEqual(values)
})

it('skips positions that stay unreadable, and waits only once for a run of them', () => {
  let now = 0
  const gaps = new RemoteGaps({ now: () => now })
  const segment = { index: 0, id: '000000-abcdef', start: lsn(0), spec: 's3://logs/log' }
  const chain: Chain = { version: 1, segments: [segment] }
  const skip = (at: number) => (): void => gaps.confirm(chain, lsn(at), lsn(at + 1))
  expect(skip(1)).toThrow('positions 1 to 2 are missing or corrupt on s3://logs/log')
  now += gapRetryMs
  expect(skip(1)).not.toThrow()
  expect(skip(2)).not.toThrow()
  now += gapRetryMs
  expect(skip(3)).toThrow('positions 3 to 4')
})
