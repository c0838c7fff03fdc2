// An in-memory storage backend for tests: `shared://ADDRESS` loglets and metastores, shared by all brokers that get
// `engines`. It can simulate an outage.

import type { Engines } from '../../../loglets/backends.ts'
import {
  type Loglet,
  type LogletParams,
  type LogletProvider,
  LogletSpecError,
  LogletUnavailableError,
} from '../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import {
  type MetaStore,
  type MetaStoreProvider,
  MetaStoreUnavailableError,
} from '../../../loglets/metastore/metastore.ts'

export class SharedBackend {
  /** Simulates an outage. */
  isDown = false
  readonly engines: Engines
  /** By address. */
  readonly registers: Map<string, MetaStore>
  private readonly memory: MemoryLogletProvider

  /** With `other`, this is a second connection to the same data, which has its own outages. */
  constructor(other?: SharedBackend) {
    this.registers = other?.registers ?? new Map<string, MetaStore>()
    this.memory = other?.memory ?? new MemoryLogletProvider()
    this.engines = { loglets: [this.loglets()], registers: [this.metaStores()] }
  }

  private loglets(): LogletProvider {
    const { memory } = this
    const plain = ({ kind }: LogletParams): LogletParams => ({ kind, options: {} })
    const reached = async <T>(work: () => Promise<T>): Promise<T> => {
      if (this.isDown) throw new LogletUnavailableError('shared:// does not respond')
      return work()
    }
    return {
      kind: 'shared',
      scope: 'cluster',
      volatile: false,
      addressed: true,
      validate: ({ address }) => checkAddress(address),
      create: (id, params) =>
        reached(async () => this.reachable(await memory.create(id, plain(params)))),
      open: (id, params) =>
        reached(async () => this.reachable(await memory.open(id, plain(params)))),
      remove: id => reached(() => memory.remove(id)),
    }
  }

  /** Wraps the loglet so that it is unavailable during an outage. */
  private reachable(loglet: Loglet): Loglet {
    const ifReachable = new Set([
      'append',
      'checkTail',
      'readNext',
      'readSlices',
      'prefixTrim',
      'seal',
    ])
    return new Proxy(loglet, {
      get: (target, name: keyof Loglet) => {
        const found: unknown = target[name]
        if (typeof found !== 'function') return found
        if (this.isDown && ifReachable.has(name))
          return () => Promise.reject(new LogletUnavailableError('shared:// does not respond'))
        return found.bind(target)
      },
    })
  }

  private metaStores(): MetaStoreProvider {
    const reached = async <T>(work: () => Promise<T>): Promise<T> => {
      if (this.isDown) throw new MetaStoreUnavailableError('shared:// does not respond')
      return work()
    }
    return {
      kind: 'shared',
      validate: checkAddress,
      open: address => {
        const store = this.registers.get(address) ?? new MemoryMetaStore()
        this.registers.set(address, store)
        return {
          read: () => reached(() => store.read()),
          write: (value, expected) => reached(() => store.write(value, expected)),
        }
      },
    }
  }
}

function checkAddress(address = ''): void {
  if (!/^[a-z0-9/]+$/.test(address))
    throw new LogletSpecError(`shared://${address}: write for example shared://engine/log`)
}
