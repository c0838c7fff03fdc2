// Every broker checks that it can use a storage backend before the log moves there.

import { describe, expect, it } from 'vitest'
import {
  checkBackendOnAllBrokers,
  serveBackendChecks,
} from '../../../broker/cluster/backend-check.ts'
import { type LogletProvider, LogletUnavailableError } from '../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../loglets/memory/memory-provider.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { LocalNet } from '../../loglets/native/local-net.ts'

/** A registry with an `engine://` kind that is reachable or not. */
function registryOf(reaches: boolean): LogletRegistry {
  const memory = new MemoryLogletProvider()
  const provider: LogletProvider = {
    kind: 'engine',
    scope: 'cluster',
    volatile: false,
    addressed: true,
    validate: () => {},
    prove: async ({ address }) => {
      if (!reaches) throw new LogletUnavailableError(`no route to ${address ?? ''}`)
    },
    create: (id, params) => memory.create(id, params),
    open: (id, params) => memory.open(id, params),
    remove: id => memory.remove(id),
  }
  return new LogletRegistry([provider])
}

describe('backend checks', () => {
  it('name the brokers that cannot use the backend, and why', async () => {
    const net = new LocalNet()
    const a = net.endpoint('a')
    serveBackendChecks(a, registryOf(true))
    serveBackendChecks(net.endpoint('b'), registryOf(false))
    serveBackendChecks(net.endpoint('c'), registryOf(true))
    await checkBackendOnAllBrokers(a, ['a', 'c'], 'engine://host/x')
    const failed = checkBackendOnAllBrokers(a, ['a', 'b', 'c', 'd'], 'engine://host/x')
    await expect(failed).rejects.toMatchObject({ code: 'LOG_UNAVAILABLE' })
    await expect(failed).rejects.toThrow(/2 of 4 .* b: no route to host\/x; d: it does not respond/)
  })

  it('reject a spec without an address before any request is sent', async () => {
    await expect(registryOf(true).prove('engine')).rejects.toThrow('engine needs an address')
  })
})
