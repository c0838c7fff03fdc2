// The tree of a verifiable topic commits to the records as they were written, for each writer and kind of record. This
// is not a row of the table, whose broker uses `sync=` and whose steps compact and cut the power.
//
// Areas: broker/applications/verifiable

import { expect, it, onTestFinished } from 'vitest'
import { RemoteTree } from '../../../broker/cli/proof/remote-tree.ts'
import { config, expectTree } from '../../support/broker/applications/verifiable/ledger.ts'
import type { ReferenceRecord } from '../../support/broker/applications/verifiable/reference.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { recordKinds } from './records.ts'
import { isPossible } from './table.ts'
import { TestBroker } from './test-broker.ts'
import { writers } from './writers.ts'

it('each writer and kind of record gives the specified entries', async () => {
  const broker = await TestBroker.start()
  onTestFinished(() => broker.close())
  const admin = broker.client.admin()
  await admin.switchLog('file')
  const expected = new Map<string, (ReferenceRecord | undefined)[]>()
  const chosen = writers.filter(
    each => !each.writesRows && !each.isSlow && each.transaction !== 'open',
  )
  for (const writer of chosen) {
    const topic = writer.name.replace(/\W+/g, '-')
    await admin.createTopic(topic, { config })
    const kinds = Object.values(recordKinds).filter(
      kind => !('isSlow' in kind) && isPossible(writer, kind),
    )
    const batches = await Promise.all(kinds.map(async kind => kind.records(async () => 100_000)))
    await writer.write(broker, { topic, partition: 0, batches })
    // The broker chooses the timestamp of a scheduled job.
    const times: number[] = []
    if (writer.dropsKeys)
      for await (const { timestamp } of broker.client.read(topic, {
        from: 'beginning',
        as: 'bytes',
      }))
        if (times.push(timestamp) === batches.flat().length) break
    const records = batches.flat().map((record, i) => ({
      ...record,
      ...(writer.dropsKeys && { key: null }),
      timestamp: times[i] ?? Math.max(0, record.timestamp),
      headers: record.headers.map(([name, value]) => [name, value ?? ''] as const),
    }))
    expected.set(topic, writer.transaction === 'aborted' ? records.map(() => undefined) : records)
  }
  expect(expected.size).toBeGreaterThan(5)
  await connected(broker.running.url, async connection => {
    for (const [topic, records] of expected) {
      const signed = async () => (await RemoteTree.open(connection, { topic, partition: 0 })).signed
      await expect.poll(signed).toMatchObject({ topic, size: records.length })
      expectTree(await signed(), records)
    }
  })
})
