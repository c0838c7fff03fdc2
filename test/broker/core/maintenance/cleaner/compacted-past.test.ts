// Reads as of a position that compaction has passed, through the SDK and the protocol's `records` format.

import { expect, it } from 'vitest'
import type { Client, ReadGap, ReadOptions } from '../../../../../client/index.ts'
import { connected } from '../../../../support/broker/core/snapshot/dump.ts'
import { until } from '../../../../support/until.ts'
import { useFileBroker } from '../../../file-broker.ts'

const files = useFileBroker({
  logCleanerBackoffMs: 10,
  retentionCheckIntervalMs: 10,
  logCleanerTailBytes: 0,
})

async function keysOf(client: Client, options: Omit<ReadOptions, 'as'>): Promise<unknown[]> {
  const keys = []
  for await (const { key } of client.read('t', options)) keys.push(key)
  return keys
}

it('reports the keys that were removed from within a batch, and only for the earlier position', async () => {
  const client = await files.start()
  const config = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
  await client.admin().createTopic({ topic: 't', config })
  const write = (...keys: string[]) =>
    client.transaction(tx => {
      for (const key of keys) tx.send('t', { key, value: 'v' })
    })
  await write('first', 'kept', 'last')
  const asOf = await client.snapshot()
  await write('first', 'last')
  const later = await client.snapshot()
  await write('tail')
  await until(async () => (await keysOf(client, { from: 0, until: 'end' })).length === 4)

  await expect(keysOf(client, { asOf })).rejects.toMatchObject({
    code: 'OFFSET_TRIMMED',
    details: { type: 'compacted', offset: 0, next: 1 },
  })
  await expect(keysOf(client, { asOf, from: { timestamp: 1 } })).rejects.toMatchObject({
    code: 'OFFSET_TRIMMED',
  })
  const gaps: ReadGap[] = []
  expect(await keysOf(client, { asOf, onGap: gap => gaps.push(gap) })).toEqual(['kept'])
  const ranges = [0, 2].map(offset => ({ offset, next: offset + 1 }))
  expect(gaps).toMatchObject(ranges.map(range => ({ type: 'compacted', ...range })))
  const request = { topic: 't', partition: 0, from: 0, asOf, format: 'records' }
  expect(await connected(files.broker().url, to => to.call('fetch', request))).toMatchObject({
    compacted: true,
    items: [{ gap: 'compacted', ...ranges[0] }, { offset: 1 }, { gap: 'compacted', ...ranges[1] }],
  })
  // At this position, each key has its latest value.
  expect(await keysOf(client, { asOf: later })).toEqual(['kept', 'first', 'last'])
})
