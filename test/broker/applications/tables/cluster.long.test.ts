// Tables on other brokers than the one that wrote them.

import { expect, it, onTestFinished } from 'vitest'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

it('every broker sees the tables, rows and deletions that another has acknowledged', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ drainMs: 100 }))
  const running = [...nodes.running.values()]
  const clients = await Promise.all(running.map(({ url }) => RawClient.connect(url)))
  let turn = 0
  const next = (): RawClient => clients[turn++ % clients.length] as RawClient
  for (let round = 0; round < 30; round++) {
    const table = `t${round % 3}`
    const { topicId } = await next().call('createTable', { table })
    const writes = [{ key: 'k', value: `${round}` }]
    await next().call('commit', { tables: [{ table, topicId, writes }] })
    expect(await next().call('lookup', { table, key: 'k' })).toMatchObject({
      rows: [{ value: Buffer.from(`${round}`) }],
    })
    await next().call('commit', { tables: [{ table, checks: [{ key: 'k', revision: 0 }] }] })
    await next().call('deleteTopic', { topic: table })
    expect(await next().errorOf('lookup', { table })).toMatchObject({ code: 'UNKNOWN_TOPIC' })
    // Rotates the roles of the brokers.
    next()
  }
})

it('a read-only broker answers lookups and checks, and rejects changes', async () => {
  const { start } = await storageBrokers()
  const { url } = await start({ drainMs: 100 })
  const writer = await RawClient.connect(url)
  const put = { tables: [{ table: 't', writes: [{ key: 'k', value: 'v' }] }] }
  await writer.call('createTable', { table: 't' })
  await writer.call('commit', put)
  const reader = await RawClient.connect((await start({ readOnly: true, drainMs: 100 })).url)
  expect(await reader.errorOf('commit', put)).toMatchObject({ code: 'READ_ONLY' })
  expect(await reader.errorOf('createTable', { table: 'u' })).toMatchObject({ code: 'READ_ONLY' })
  await reader.call('commit', { tables: [{ table: 't', checks: [{ key: 'k', revision: 0 }] }] })
  expect(await reader.call('lookup', { table: 't' })).toMatchObject({
    end: 1,
    rows: [{ revision: 0 }],
  })
})
