// Starts an in-memory broker with a ZooKeeper port for the duration of one test.

import { onTestFinished } from 'vitest'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import {
  type ConnectOptions,
  ZooKeeperClient,
} from '../../../support/broker/applications/zookeeper/client.ts'

export interface ZooKeeperBroker {
  readonly broker: RunningBroker
  /** The ZooKeeper port. */
  readonly port: number
  /** Opens a connection that is closed when the test ends. */
  readonly connect: (options?: Partial<ConnectOptions>) => Promise<ZooKeeperClient>
}

export async function startZooKeeperBroker(
  settings: StartBrokerOptions = {},
): Promise<ZooKeeperBroker> {
  const broker = await startBroker({ loglet: 'memory', port: 0, zookeeperPort: 0, ...settings })
  onTestFinished(() => broker.close())
  const port = broker.zookeeperPort as number
  const connect: ZooKeeperBroker['connect'] = async options => {
    const client = await ZooKeeperClient.connect({ port, ...options })
    onTestFinished(() => client.disconnect())
    return client
  }
  return { broker, port, connect }
}
