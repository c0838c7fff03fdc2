// The ZooKeeper backend: `zookeeper://` loglets and the cluster metastore, using this broker's credentials.

import { type BackendAddress, parseAddress } from '../../../loglets/backend-address.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import {
  openZooKeeper,
  type ZooKeeperEvent,
  type ZooKeeperSession,
} from '../../../loglets/zookeeper/session.ts'
import { ZooKeeperMetaStore } from '../../../loglets/zookeeper/zookeeper-metastore.ts'
import {
  pathOf,
  ZooKeeperLogletProvider,
  zookeeperAddress,
} from '../../../loglets/zookeeper/zookeeper-provider.ts'
import type { Settings } from '../config/settings.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Backend } from './backend.ts'
import { BackendMonitor } from './backend-monitor.ts'
import { readAuth, readTls } from './credentials.ts'

const metastoreNode = 'register'

export function zookeeperBackend(settings: Settings, logger: BrokerLogger): Backend {
  const logThrottle = new LogThrottle(nodeClock)
  const sessions = new Map<ZooKeeperSession, BackendMonitor>()
  const connect = (address: BackendAddress): ZooKeeperSession => {
    const monitor = new BackendMonitor(`ZooKeeper at ${address.hosts.join(', ')}`, nodeClock)
    const onEvent = ({ type, host, message = type }: ZooKeeperEvent): void => {
      if (type === 'connected') {
        logThrottle.reset()
        monitor.recordResponse()
        return
      }
      monitor.recordFailure(`${host}: ${message}`)
      if (logThrottle.isDue)
        logger.warn({ host, error: message }, `ZooKeeper: the session is ${type}`)
    }
    const session = openSession(settings, address, onEvent)
    for (const existing of sessions.keys())
      if (existing.state === 'closed') sessions.delete(existing)
    sessions.set(session, monitor)
    return session
  }
  const loglets = new ZooKeeperLogletProvider({
    connect,
    clock: nodeClock,
    random: nodeRandom,
    credentialsSource: 'zookeeperAuthFile',
  })
  const metastoreSessions: ZooKeeperSession[] = []
  const addressOf = (address: string): BackendAddress =>
    parseAddress('zookeeper', address, zookeeperAddress)
  return {
    kind: 'zookeeper',
    createLogletProvider: () => loglets,
    metastore: {
      kind: 'zookeeper',
      validate: addressOf,
      open: text => {
        const address = addressOf(text)
        const zookeeper = connect(address)
        metastoreSessions.push(zookeeper)
        return new ZooKeeperMetaStore({ zookeeper, path: `${pathOf(address)}/${metastoreNode}` })
      },
    },
    monitors: () =>
      [...sessions].flatMap(([{ state }, monitor]) => (state === 'closed' ? [] : monitor)),
    close: async () => {
      await Promise.all([loglets.close(), ...metastoreSessions.map(session => session.close())])
    },
  }
}

/** Connects with this broker's credentials. */
export function openSession(
  settings: Settings,
  { hosts, options }: BackendAddress,
  onEvent: (event: ZooKeeperEvent) => void = () => {},
): ZooKeeperSession {
  return openZooKeeper({
    hosts,
    clock: nodeClock,
    random: nodeRandom,
    auth: () => readAuth(settings, 'zookeeper'),
    ...(options.tls === 'true' ? { tls: () => readTls(settings, 'zookeeper') } : {}),
    onEvent,
  })
}
