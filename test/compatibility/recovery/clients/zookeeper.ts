// A ZooKeeper session that reconnects as ZooKeeper's clients do, with its id and the last zxid that it has seen. It
// either continues with all that it has written, or expires.

import assert from 'node:assert/strict'
import {
  type ConnectOptions,
  KeeperError,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { isKnownToBroker, numbered, waitFor } from '../oracle/checks.ts'
import { inScenarios, type ScenarioContext } from '../oracle/scenarios.ts'
import type { RecoveryClient, RunningClient } from '../types.ts'

export const zookeeperClients: readonly RecoveryClient[] = inScenarios(
  { name: 'zookeeper', kind: 'ZooKeeper', covers: ['zookeeper'], start },
  ['ahead', 'new-overtaken'],
)

async function start(context: ScenarioContext): Promise<RunningClient> {
  const { name, deployment, event, defer } = context
  const connect = async (options: Partial<ConnectOptions> = {}): Promise<ZooKeeperClient> => {
    const port = Number(new URL(deployment.liveNode.zookeeperProxy.url).port)
    const connected = await ZooKeeperClient.connect({ port, timeoutMs: 40_000, ...options })
    defer(() => connected.disconnect())
    return connected
  }
  const path = (node: string): string => `/${name}-${node}`
  let client = await connect()
  const exists = async (node: string): Promise<boolean> =>
    (await client.send(op.exists(path(node)))).error === 'Ok'
  await client.call(op.create(path('before')))
  let token = 0n
  return {
    advance: async () => {
      await client.call(op.create(path('lock'), '', { mode: createModes.ephemeral }))
      token = client.lastZxid
    },
    interrupt: () =>
      void client.send(op.multi(op.create(path('debit')), op.create(path('credit')))),
    overtake: async () => {
      const other = await connect({ port: deployment.liveNode.zookeeperPort })
      assert(
        event.offsets === 'reused' || other.session.id !== client.session.id,
        'a session id was issued twice',
      )
      await other.pipeline(numbered('other', 20).map(node => op.create(path(node))))
    },
    resume: async () => {
      const { session, lastZxid } = client
      let hasExpired = false
      const reconnect = async (): Promise<boolean> => {
        try {
          if (client.isClosed) client = await connect(hasExpired ? {} : { session, lastZxid })
          await client.call(op.sync())
          return true
        } catch (error) {
          if (!(error instanceof KeeperError)) throw error
          hasExpired ||= error.code === 'SessionExpired'
          return false
        }
      }
      await waitFor(reconnect, () => 'the broker neither resumes nor expires the session')
      if (hasExpired) context.observe('SessionExpired')
      else if (!isKnownToBroker(event)) return context.observe('stale session')
      assert(!hasExpired || event.loses !== 'nothing', 'nothing was lost, but the session expired')
      assert.equal(
        await exists('lock'),
        !hasExpired,
        'the ephemeral znode must exist as long as its session',
      )
      assert.equal(await exists('debit'), await exists('credit'), 'a multi is stored in part')
      assert(
        !context.keepsStart || (await exists('before')),
        'a znode from before the recovery point is missing',
      )
      await client.call(op.create(path('after')))
      const mayRestart = event.loses === 'everything' || !isKnownToBroker(event)
      assert(mayRestart || client.lastZxid > token, 'the zxid did not rise')
    },
  }
}
