// Creates, opens and removes loglets on ZooKeeper: `zookeeper://HOST[:PORT][,HOST[:PORT]]*[/PATH]`.

import { withTimeout } from '../../wire/async/abortable.ts'
import {
  type AddressRules,
  type BackendAddress,
  parseAddress,
  withoutOptions,
} from '../backend-address.ts'
import {
  type Loglet,
  LogletExistsError,
  type LogletParams,
  type LogletProperties,
  type LogletProvider,
  LogletSpecError,
  LogletUnavailableError,
} from '../contract.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { isRejection, toLogletError } from './errors.ts'
import { encodeFreed, encodeRoot, Layout } from './layout.ts'
import { makePath } from './make-path.ts'
import { removeLoglet } from './remove.ts'
import { type Connection, type Lease, SharedConnections } from './shared-connections.ts'
import { LogletStore } from './store.ts'
import { noData, type Write, type ZooKeeper } from './zookeeper.ts'
import { ZooKeeperLoglet } from './zookeeper-loglet.ts'

export interface ZooKeeperProviderOptions {
  /** Starts a session, which is recreated when it expires. Does not wait for the connection. */
  readonly connect: (address: BackendAddress) => Connection
  readonly clock: Clock
  readonly random: Random
  /** The source of the credentials, such as a setting name, for error messages. */
  readonly credentialsSource?: string
}

const probeTimeoutMs = 4000

export const zookeeperAddress: AddressRules = {
  port: 2181,
  options: ['tls'],
  example: 'zookeeper://zk1:2181,zk2:2181,zk3:2181/logloom',
}

export class ZooKeeperLogletProvider implements LogletProvider {
  readonly kind = 'zookeeper'
  readonly scope = 'cluster'
  readonly volatile = false
  readonly addressed = true
  private readonly options: ZooKeeperProviderOptions
  private readonly connections: SharedConnections

  constructor(options: ZooKeeperProviderOptions) {
    this.options = options
    this.connections = new SharedConnections(options.connect)
  }

  validate(params: LogletParams): void {
    addressOf(params)
  }

  properties({ address }: LogletParams): LogletProperties {
    const durability = 'acked records are on the disks of a majority of the ZooKeeper servers'
    return { durability, lowCapacity: true, location: withoutOptions(address) }
  }

  async prove(params: LogletParams): Promise<void> {
    const { clock, random, credentialsSource } = this.options
    const address = addressOf(params)
    const { zookeeper, release } = this.connections.acquire(address)
    const timeOut = (): never => {
      throw new LogletUnavailableError(
        `${nameOf(address)} did not respond within ${probeTimeoutMs} ms: ` +
          `start ZooKeeper, or make ${address.hosts.join(', ')} reachable from this broker`,
      )
    }
    try {
      // Each request has its own timeout, so that a distant ensemble passes.
      const timed: Pick<ZooKeeper, 'exists' | 'multi'> = {
        exists: (...args) => withTimeout(clock, probeTimeoutMs, zookeeper.exists(...args), timeOut),
        multi: (...args) => withTimeout(clock, probeTimeoutMs, zookeeper.multi(...args), timeOut),
      }
      await checkPermissions(timed, pathOf(address), random.hex(8))
    } catch (error) {
      throw toLogletError({ name: nameOf(address), credentialsSource }, error)
    } finally {
      await release()
    }
  }

  async list(params: LogletParams): Promise<readonly string[]> {
    const address = addressOf(params)
    const { zookeeper, release } = this.connections.acquire(address)
    try {
      return (await zookeeper.children(pathOf(address) || '/')) ?? []
    } catch (error) {
      throw toLogletError(
        { name: nameOf(address), credentialsSource: this.options.credentialsSource },
        error,
      )
    } finally {
      await release()
    }
  }

  async create(id: string, params: LogletParams): Promise<Loglet> {
    const { store, lease } = this.openStore(id, params)
    const { layout, options } = store
    const { root, open, freed, entries, writers, drafts, parts } = layout
    const nodes: readonly Write[] = [
      { type: 'create', path: root, data: encodeRoot(0) },
      { type: 'create', path: freed, data: encodeFreed(0) },
      ...[open, entries, writers, drafts, parts].map(path => {
        return { type: 'create', path, data: noData } as const
      }),
    ]
    try {
      try {
        await lease.zookeeper.multi(nodes)
      } catch (error) {
        if (!isRejection(error, 'NO_NODE')) throw error
        await makePath(lease.zookeeper, pathOf(addressOf(params)))
        await lease.zookeeper.multi(nodes)
      }
    } catch (error) {
      await lease.release()
      if (isRejection(error, 'NODE_EXISTS'))
        throw new LogletExistsError(`${options.name} already exists`, 'refused')
      throw store.errorOf(error)
    }
    return new ZooKeeperLoglet(store, lease.release)
  }

  async open(id: string, params: LogletParams): Promise<Loglet> {
    const { store, lease } = this.openStore(id, params)
    try {
      await store.findTrimPoint()
    } catch (error) {
      await lease.release()
      throw error
    }
    return new ZooKeeperLoglet(store, lease.release)
  }

  async remove(id: string, params: LogletParams): Promise<void> {
    const { store, lease } = this.openStore(id, params)
    try {
      await removeLoglet(store)
    } finally {
      await lease.release()
    }
  }

  /** Closes all sessions. Operations on loglets that are still open then fail. */
  close(): Promise<void> {
    return this.connections.close()
  }

  private openStore(id: string, params: LogletParams): { store: LogletStore; lease: Lease } {
    const { clock, random, credentialsSource } = this.options
    const address = addressOf(params)
    const lease = this.connections.acquire(address)
    const layout = new Layout(`${pathOf(address)}/${id}`)
    const name = `loglet ${id} on ${nameOf(address)}`
    const { zookeeper } = lease
    return {
      store: new LogletStore({
        zookeeper,
        clock,
        random,
        layout,
        name,
        credentialsSource,
      }),
      lease,
    }
  }
}

/** Checks permissions by creating the path, then creating, updating and deleting a child in one transaction. */
async function checkPermissions(
  zookeeper: Pick<ZooKeeper, 'exists' | 'multi'>,
  path: string,
  nonce: string,
): Promise<void> {
  await makePath(zookeeper, path)
  const probe = `${path}/proof-${nonce}`
  await zookeeper.multi([
    { type: 'create', path: probe, data: noData },
    { type: 'set', path: probe, data: noData },
    { type: 'delete', path: probe },
  ])
}

function addressOf({ address = '' }: LogletParams): BackendAddress {
  const parsed = parseAddress('zookeeper', address, zookeeperAddress)
  const { tls = 'true' } = parsed.options
  if (tls !== 'true' && tls !== 'false')
    throw new LogletSpecError(`zookeeper://${address}: use tls=true, or omit the option`)
  return parsed
}

function nameOf({ hosts, path }: BackendAddress): string {
  return `zookeeper://${hosts.join(',')}/${path}`
}

/** The path with a leading slash; empty for the root. */
export function pathOf({ path }: BackendAddress): string {
  return path === '' ? '' : `/${path}`
}
