// Real nodes with a synchronous mirror. A call that never returns makes one data directory count as hung.
//
// Areas: broker/core/engine

import { expect, it, onTestFinished } from 'vitest'
import type { RunningBroker } from '../../../../broker/index.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { untilMirrored } from '../../../support/broker/start/mirrored.ts'
import { until } from '../../../support/until.ts'

const roles = {
  'maintenance leader': ({ broker }: RunningBroker): boolean => broker.isLeader,
  shipper: ({ broker }: RunningBroker): boolean => broker['engine'].mirroring['isShipping'],
}

it.each(Object.entries(roles))(
  'the %s resigns, and each of its writes is applied once',
  async (_, hasRole) => {
    const { spec } = await storageBrokers()
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll()
    const all = [...nodes.running.values()]
    const [{ broker: first }] = all as [RunningBroker]
    await first.changeMirror({ action: 'start', spec: spec(), acks: 'both' })
    for (const node of all) await untilMirrored(node)
    const hung = await until(() => all.find(hasRole))

    // The second attempt to create a topic would be rejected.
    const writes = { count: 0, isStopped: false }
    const write = async (): Promise<void> => {
      while (!writes.isStopped) {
        const topic = `t${writes.count++}`
        const decision = await hung.broker.propose({
          type: 'createTopic',
          topic,
          partitions: 1,
          config: {},
          ifNotExists: false,
        })
        expect(decision).toMatchObject({ ok: true })
      }
    }
    const writing = Promise.all([write(), write(), write()])
    void hung.broker['engine'].options.dataDir?.io.track('sync', 'file', new Promise(() => {}))
    await until(() => !hasRole(hung) && all.some(hasRole))
    const { count } = writes
    await until(() => writes.count > count + 10)
    writes.isStopped = true
    await writing
    expect(hasRole(hung)).toBe(false)
  },
)
