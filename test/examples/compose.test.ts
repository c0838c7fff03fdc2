// Runs a broker with the settings of examples/docker/compose.yaml. Two proxies stand for the two networks.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { withAdmin } from '../broker/kafka/start-kafka-broker.ts'
import { freePorts } from '../harness/free-port.ts'
import { rootDirectory } from '../repo/sources.ts'
import { start } from '../support/broker/cli/cli-process.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { temporaryDirectory } from '../support/test-directory.ts'

it('the host and the containers each keep to their own network', async () => {
  const [port = 0, kafkaPort = 0] = await freePorts(2)
  const networks = [await TcpProxy.start(port), await TcpProxy.start(kafkaPort)]
  onTestFinished(async () => void (await Promise.all(networks.map(proxy => proxy.close()))))
  const [inside = '', outside = ''] = networks.map(({ url }) => new URL(url).host)
  const file = readFileSync(join(rootDirectory, 'examples/docker/compose.yaml'), 'utf8')
  const env = Object.fromEntries(
    [...file.matchAll(/^ +(LOGLOOM_\w+): '(.*)'$/gm)].map(([, name = '', value = '']) => [
      name,
      value
        .replace('logloom:5640', inside)
        .replace('localhost:9092', outside)
        .replace(/^9092$/, `${kafkaPort}`),
    ]),
  )
  const broker = start(['start', '--data', temporaryDirectory(), '--port', `${port}`], { env })
  await broker.until(stdout => stdout.includes('ready '))

  for (const [i, address] of [inside, outside].entries()) {
    networks[i]?.restore()
    networks[1 - i]?.cut()
    const options = { brokers: [address], connectionTimeout: 20_000, logLevel: logLevel.NOTHING }
    await withAdmin(new Kafka(options), async admin => {
      await admin.createTopics({ topics: [{ topic: `topic-${i}` }] })
      expect(await admin.fetchTopicOffsets('topic-0')).toMatchObject([{ offset: '0' }])
    })
  }
  expect(networks.map(({ refused }) => refused)).toEqual([0, 0])
}, 60_000)
