import { expect, it, onTestFinished } from 'vitest'
import { topic } from '../../../../broker/cli/demo/order-load.ts'
import { createTopics, storageSettings } from '../../../../broker/cli/demo/storage.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { until } from '../../../until.ts'
import { temporaryDirectory } from '../cli-process.ts'

it("trims the demo's log while it is in memory, although the canary has written to it", async () => {
  const data = temporaryDirectory()
  const broker = await startBroker({ ...storageSettings, canaryIntervalMs: 50, data, port: 0 })
  const client = await connect(broker.url)
  onTestFinished(() => client.close().then(() => broker.close()))
  const admin = client.admin()
  await createTopics(admin)
  const { sealed } = await admin.switchLog('memory')
  await until(async () => (await admin.describeLog()).tail > sealed.end + 2)
  const { tail } = await admin.describeLog()
  const producer = client.producer({ lingerMs: 0 })
  const value = new Uint8Array(1 << 19)
  for (let i = 0; i < 160; i++) await producer.send(topic, { value }, { partition: i % 4 })
  await until(async () => (await admin.describeLog()).trim > tail)
  const metrics = await (await fetch(`${broker.url.replace('ws', 'http')}/metrics`)).text()
  expect(metrics).toMatch(/^logloom_canary_lost_total 0$/m)
})
