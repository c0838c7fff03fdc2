// The SDK checks the broker's version in the handshake, and nowhere else.

import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../client/index.ts'
import { FakeBroker } from '../fake-broker.ts'

async function brokerOf(version: string): Promise<FakeBroker> {
  const broker = await FakeBroker.start()
  onTestFinished(() => broker.stop())
  broker.version = version
  return broker
}

it.each(['0.3.0', '0.23.9'])('rejects a broker of release %s at once', async version => {
  const broker = await brokerOf(version)
  await expect(connect(broker.url)).rejects.toMatchObject({
    code: 'UNSUPPORTED_PROTOCOL',
    message: `the broker runs Logloom ${version}, but this client needs 0.24.0 or later`,
    hint: expect.stringContaining('upgrade the brokers first'),
  })
  expect([broker.connections, broker.seen.size]).toEqual([1, 0])
})

it.each(['0.24.0', '0.100.0', '1.0.0', 'unknown'])('accepts the version %s', async version => {
  const broker = await brokerOf(version)
  await using client = await connect(broker.url)
  expect(await client.admin().createTopic('t')).toMatchObject({ created: true })
})
