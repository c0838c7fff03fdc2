// DescribeConfigs names a broker's identity and limits.

import { expect, it } from 'vitest'
import { describeConfigs } from '../../../wire/kafka/messages/configs.ts'
import { configsOf } from './cluster-view.ts'
import { useClient } from './use-client.ts'

const client = useClient()

it('describes the identity and the limits of a broker', async () => {
  const configs = await configsOf(client(), 4, '1')
  expect(configs).toMatchObject({
    'node.id': '1',
    'broker.rack': null,
    'advertised.listeners': expect.stringMatching(/^PLAINTEXT:\/\/127\.0\.0\.1:\d+$/) as string,
    'transaction.max.timeout.ms': '900000',
  })
  // The number in docs/reference/kafka.md.
  expect(Object.keys(configs)).toHaveLength(24)
})

it("gives a topic's default the broker's name as its synonym", async () => {
  const resources = [{ resourceType: 2, resourceName: 'orders', configNames: ['cleanup.policy'] }]
  const response = await client().request(describeConfigs, { resources, includeSynonyms: true }, 4)
  expect(response.resources[0]?.configs[0]?.synonyms).toMatchObject([
    { name: 'log.cleanup.policy' },
  ])
})
