// Three brokers on the S3 mock merge a segment by themselves, while each of them serves a reader.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Client } from '../../../../../client/index.ts'
import { isBlockKey } from '../../../../../loglets/block/keys.ts'
import { nodeNames, ThreeNodes } from '../../../../support/broker/cluster/three-nodes.ts'
import { bucket, fakeS3Env, startFakeS3 } from '../../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../../support/until.ts'

const records = 300

async function expectRecords(client: Client, asOf?: number): Promise<void> {
  const values: string[] = []
  const past = asOf === undefined ? {} : { asOf }
  for await (const { value } of client.read('t', { from: 'beginning', until: 'end', ...past }))
    values.push(String(value))
  expect(values).toEqual(Array.from({ length: records }, (_, i) => String(i)))
}

it('merges small blocks once, and all brokers keep serving their records', async () => {
  for (const [name, value] of Object.entries(fakeS3Env)) vi.stubEnv(name, value)
  const s3 = await startFakeS3()
  const nodes = await ThreeNodes.prepare()
  onTestFinished(async () => {
    await nodes.close()
    await s3.close()
    vi.unstubAllEnvs()
  })
  const loglet = `s3://${bucket}/log?endpoint=${s3.endpoint}`
  const options = { loglet, retentionCheckIntervalMs: 100, tailCacheBytes: 0 }
  await nodes.startAll(() => options)
  const clients = await Promise.all(nodeNames.map(node => nodes.connect(node)))
  const [first = expect.fail()] = clients
  const producers = clients.map(client => client.producer({ lingerMs: 0 }))
  for (let i = 0; i < records; i++)
    await producers[i % producers.length]?.send('t', { value: String(i) }, { partition: 0 })
  const { segments, tail } = await first.admin().describeLog()
  const index = String(segments.at(-1)?.index).padStart(6, '0')
  const isOfSegment = (key: string): boolean => key.startsWith(`log/${index}-`) && isBlockKey(key)
  const blocks = (): number => [...s3.objects.keys()].filter(isOfSegment).length
  expect(blocks()).toBeGreaterThanOrEqual(records)

  await first.admin().sealLog()
  await until(async () => {
    await Promise.all(clients.map(client => expectRecords(client)))
    // One block of entries, and the seal.
    return blocks() === 2
  })
  await Promise.all(clients.map(client => expectRecords(client, tail)))
  await Promise.all(clients.map(client => client.close()))

  await nodes.stopAll()
  s3.requests.length = 0
  await nodes.startAll(() => options)
  await nodes.withClient(expectRecords)
  const methods = s3.requests.filter(({ key }) => isOfSegment(key)).map(({ method }) => method)
  expect(new Set(methods)).toEqual(new Set(['GET']))
  expect(methods.length).toBeLessThan(10)
})
