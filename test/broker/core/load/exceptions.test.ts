// An exception while handling a request fails that request or its connection, and is logged and counted. The faults are
// injected, since no input is known to cause one.

import { expect, it, onTestFinished, vi } from 'vitest'
import { RequestProcessor } from '../../../../broker/applications/zookeeper/request-processor.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { GatewayStats } from '../../../../broker/core/stats/stats.ts'
import { DeliveryLoop } from '../../../../broker/gateway/delivery-loop.ts'
import { InboundFlow } from '../../../../broker/gateway/inbound.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { describeConfigs } from '../../../../wire/kafka/messages/configs.ts'
import { ZooKeeperClient } from '../../../support/broker/applications/zookeeper/client.ts'
import { op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { RawClient as KafkaClient } from '../../../support/kafka/raw-client.ts'
import { metric } from '../../../support/metrics-page.ts'

function fault(): never {
  throw new RangeError('injected')
}

async function start() {
  const logged: object[] = []
  const logger = { ...silentLogger, info: vi.fn(), error: (line: object) => void logged.push(line) }
  const broker = await startBroker({ loglet: 'memory', port: 0, zookeeperPort: 0, logger })
  const client = await RawClient.connect(broker.url)
  await client.call('createTopic', { topic: 'orders' })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await client.close()
    await broker.close()
  })
  const expectOneError = async (): Promise<void> => {
    expect(logged).toMatchObject([{ error: expect.stringContaining('RangeError: injected') }])
    expect(await metric(broker, 'logloom_internal_errors_total')).toBe(1)
    await client.call('describeTopic', { topic: 'orders' })
  }
  return { broker, expectOneError, logger }
}

async function sendWebSocket(broker: RunningBroker, name: string, fields = {}): Promise<number> {
  const client = await RawClient.connect(broker.url)
  client.send({ op: name, id: 99, ...fields })
  return (await client.closed).code
}

async function sendKafka(broker: RunningBroker, ...request: Parameters<KafkaClient['send']>) {
  return (await KafkaClient.open(`127.0.0.1:${broker.port}`, 50_000)).send(...request)
}

const allTopics = [metadata, 1, { topics: null }] as const
const record = { records: [{ topic: 'orders', value: 'x' }] }

const cases: Record<string, (broker: RunningBroker) => Promise<void>> = {
  'before a WebSocket request runs': async broker => {
    vi.spyOn(InboundFlow.prototype, 'onRequestStart').mockImplementationOnce(fault)
    expect(await sendWebSocket(broker, 'ping')).toBe(1011)
  },
  'in the response to a write': async broker => {
    vi.spyOn(InboundFlow.prototype, 'onRequestEnd').mockImplementationOnce(fault)
    expect(await sendWebSocket(broker, 'publish', record)).toBe(1011)
  },
  'in a push': async broker => {
    vi.spyOn(DeliveryLoop.prototype, 'pump').mockImplementationOnce(fault)
    const fields = { topic: 'orders', partition: 0, from: 'beginning', credit: 1000 }
    expect(await sendWebSocket(broker, 'subscribe', fields)).toBe(1011)
  },
  'before a Kafka request runs': async broker => {
    vi.spyOn(InboundFlow.prototype, 'onRequestStart').mockImplementationOnce(fault)
    expect(await sendKafka(broker, ...allTopics)).toEqual({ none: 'closed' })
  },
  'in the response to a metered Kafka request': async broker => {
    vi.spyOn(GatewayStats.prototype, 'kafkaRequest').mockImplementationOnce(fault)
    expect(await sendKafka(broker, ...allTopics)).toEqual({ none: 'closed' })
  },
  'in the response to another Kafka request': async broker => {
    vi.spyOn(GatewayStats.prototype, 'kafkaRequest').mockImplementationOnce(fault)
    const outcome = await sendKafka(broker, describeConfigs, 1, { resources: [] })
    expect(outcome).toEqual({ none: 'closed' })
  },
  'in an HTTP request': async broker => {
    vi.spyOn(GatewayStats.prototype, 'fetched').mockImplementationOnce(fault)
    const response = await fetch(`http://127.0.0.1:${broker.port}/topics/orders/records`)
    expect(response.status).toBe(500)
  },
  'in a ZooKeeper request': async broker => {
    const client = await ZooKeeperClient.connect({ port: broker.zookeeperPort as number })
    vi.spyOn(RequestProcessor.prototype, 'receive').mockImplementationOnce(fault)
    await expect(client.call(op.create('/a'))).rejects.toThrow(/closed|loss/i)
  },
}

it.each(Object.keys(cases))('%s', async name => {
  const { broker, expectOneError } = await start()
  await cases[name]?.(broker)
  await expectOneError()
})

it('in the audit log does not hide the outcome of a change', async () => {
  const { broker, expectOneError, logger } = await start()
  logger.info.mockImplementationOnce(fault)
  const response = await fetch(`http://127.0.0.1:${broker.port}/topics/more`, { method: 'PUT' })
  expect(response.status).toBe(200)
  expect(logger.info.mock.lastCall).toMatchObject([{ op: 'createTopic', outcome: 'ok' }, 'audit'])
  await expectOneError()
})
