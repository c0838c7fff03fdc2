// The store and loglet conformance suites on real etcd, with one server and with three.

import { afterAll, beforeAll, describe, it } from 'vitest'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { backendProgram } from '../../harness/installed.ts'
import { type EtcdServers, startEtcd } from '../../support/backends/etcd-server.ts'
import { runStoreConformance } from '../../support/loglets/block/store-conformance.ts'

const program = backendProgram('etcd')

describe.skipIf('skip' in program).each([1, 3] as const)('etcd on %i servers', count => {
  let servers: EtcdServers

  beforeAll(async () => {
    servers = await startEtcd((program as { path: string }).path, { servers: count })
  })
  afterAll(() => servers?.close())

  const open = (root: string) =>
    openEtcdStore({ address: parseEtcdAddress(servers.address(root)), clock: nodeClock })
  runStoreConformance('etcd', open, { describe, it })
})
