// The error for a topic setting names only values that the same request would be allowed to send.

import { ConfigResourceTypes } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { withTopicSettings } from '../../../broker/core/config/topic-settings.ts'
import { connect } from '../../../client/index.ts'
import { incrementalAlterConfigs } from '../../../wire/kafka/messages/configs.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { startKafkaBroker } from '../kafka/start-kafka-broker.ts'

const keys = Object.keys(withTopicSettings([])).filter(key => /\.(ms|bytes)$/.test(key))
const messageOf = (request: Promise<unknown>): Promise<string | undefined> =>
  request.then(
    () => undefined,
    (error: Error) => error.message,
  )
const examplesIn = (message = ''): readonly string[] => message.match(/\b\d+[a-zA-Z]\w*/g) ?? []

it('advises the SDK only of units that the setting accepts', async () => {
  const { broker, close } = await startKafkaBroker()
  onTestFinished(close)
  await using client = await connect(broker.url)
  await client.admin().createTopic('t')
  const alter = (key: string, value: string) =>
    messageOf(client.admin().alterTopic('t', { [key]: value }))
  const tried: string[] = []
  for (const key of keys)
    for (const example of examplesIn(await alter(key, 'much'))) {
      tried.push(example)
      expect(await alter(key, example), `${key}=${example}`).toBeUndefined()
    }
  expect(tried).toEqual(expect.arrayContaining(['7d', '10GB']))
  expect(await alter('retension.ms', '1')).toContain('is not a topic setting')
})

it("advises Kafka's clients of no unit", async () => {
  const { broker, close } = await startKafkaBroker()
  onTestFinished(close)
  const side = sideOf({ broker })
  onTestFinished(() => side.close())
  const { name: resourceName } = await makeTopic(side, 't', 1)
  for (const name of keys) {
    const configs = [{ name, value: 'much', operation: 0 }]
    const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName, configs }]
    const { resources: responses } = await side.request(incrementalAlterConfigs, { resources }, 1)
    expect(responses[0]?.errorMessage).toContain(`${name}=much: use`)
    expect(examplesIn(responses[0]?.errorMessage ?? '')).toEqual([])
  }
})
