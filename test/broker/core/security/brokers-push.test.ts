// The broker list is pushed only to authenticated connections.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { Authenticator } from '../../../../broker/core/security/authenticator.ts'
import { openSecrets } from '../../../../broker/core/security/open-security.ts'
import { GatewayStats } from '../../../../broker/core/stats/stats.ts'
import { Gateway } from '../../../../broker/gateway/gateway.ts'
import type { RunningBroker } from '../../../../broker/index.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'

const brokers = [{ nodeId: 'n1', url: 'ws://127.0.0.1:1234' }]
let secure: SecureBroker
let gateway: Gateway
let url: string

beforeAll(async () => {
  secure = await SecureBroker.start({ drainMs: 100 })
  const { broker } = secure.running as RunningBroker
  const adminTokenFile = `${secure.root}/data/admin.token`
  const settings = resolveSettings({
    flags: { port: 0, authentication: 'required', adminTokenFile },
  })
  const logger = { info: () => {}, warn: () => {}, error: () => {} }
  gateway = new Gateway({
    broker,
    settings,
    version: '0',
    serverId: 'test',
    logger,
    metrics: () => Promise.resolve({ contentType: '', chunks: [] }),
    stats: new GatewayStats(settings.metricsTopicsMax),
    authenticator: new Authenticator({
      clock: nodeClock,
      random: nodeRandom,
      ...openSecrets({
        clock: nodeClock,
        settings,
        cluster: undefined,
        directory: undefined,
        logger,
      }),
      settings,
      keys: broker.security,
      catchUp: () => broker.sync(),
      logger,
    }),
    brokers: () => brokers,
  })
  url = `ws://127.0.0.1:${await gateway.listen()}`
})

afterAll(async () => {
  await gateway.drain(0)
  await secure.close()
})

it('pushes broker changes only to authenticated clients', async () => {
  const unauthenticated = await RawClient.dial(url)
  const client = await RawClient.dial(url)
  const auth = { token: secure.adminToken }
  await client.call('hello', { protocol: 1, client: 'known', auth })
  gateway.announceBrokers()
  expect(await client.untilPushed(pushes => pushes.length > 0)).toEqual([
    { op: 'brokers', brokers },
  ])
  // Any push would have arrived before this response.
  const response = await unauthenticated.call('hello', { protocol: 1, client: 'late', auth })
  expect(unauthenticated.pushes).toEqual([])
  expect(response['brokers']).toEqual(brokers)
})
