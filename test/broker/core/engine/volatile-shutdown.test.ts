// A clean stop after a switch away from `memory` loses nothing.

import { expect, it } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { readAll } from '../../applications/dead-letters/helpers.ts'

it('copies all memory segments to disk before the broker stops', async () => {
  const broker = await storedBroker({ loglet: 'file' })
  const writer = await connect(broker.url)
  const value = 'x'.repeat(500_000)
  for (const spec of ['memory', 'striped:2:memory', 'memory']) {
    await writer.admin().switchLog(spec)
    for (let n = 0; n < 8; n++) await writer.producer().send('events', { value })
  }
  await writer.admin().switchLog('file')
  await Promise.all([writer.close(), broker.close()])
  await using reader = await connect(
    (await storedBroker({ data: broker.data, loglet: 'file' })).url,
  )
  expect(await readAll(reader, 'events')).toHaveLength(24)
})
