// Each request goes to another broker than the change that it must see.

import { expect, it, onTestFinished } from 'vitest'
import { applicationsLevel } from '../../../../broker/state/feature-level.ts'
import { until } from '../../../until.ts'
import { ThreeNodes } from '../../cluster/three-nodes.ts'
import { RawClient } from '../../gateway/raw-client.ts'

it('every broker sees the tables, rows and deletions that another has acknowledged', async () => {
  const nodes = await ThreeNodes.prepare()
  onTestFinished(() => nodes.close())
  await nodes.startAll(() => ({ drainMs: 100 }))
  const running = [...nodes.running.values()]
  await until(() => running.every(({ broker }) => broker.levels.has(applicationsLevel)))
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
}, 120_000)
