// The etcd backend: `etcd://` loglets and the cluster metastore, using this broker's credentials.

import { type BackendAddress, withoutOptions } from '../../../loglets/backend-address.ts'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import { EtcdMetaStore } from '../../../loglets/etcd/etcd-metastore.ts'
import { openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import type { Settings } from '../config/settings.ts'
import type { Backend, StorePolicy } from './backend.ts'
import { readAuth, readTls } from './credentials.ts'
import { objectStoreBackend } from './object-store-backend.ts'

export function etcdBackend(settings: Settings, policy: StorePolicy): Backend {
  const optionsOf = (address: BackendAddress): Parameters<typeof openEtcdStore>[0] => ({
    address,
    clock: nodeClock,
    random: nodeRandom,
    ...(settings.etcdAuthFile === '' ? {} : { auth: () => readAuth(settings, 'etcd') ?? '' }),
    tls: () => readTls(settings, 'etcd'),
  })
  const metastores: EtcdMetaStore[] = []
  return {
    ...objectStoreBackend({
      kind: 'etcd',
      policy,
      parse: parseEtcdAddress,
      properties: ({ address }) => ({
        durability: 'acked records are on the disks of a majority of the etcd servers',
        lowCapacity: true,
        location: withoutOptions(address),
      }),
      nameOf: ({ hosts }) => `etcd at ${hosts.join(', ')}`,
      open: address => openEtcdStore(optionsOf(address)),
    }),
    metastore: {
      kind: 'etcd',
      validate: parseEtcdAddress,
      open: address => {
        const metastore = new EtcdMetaStore(optionsOf(parseEtcdAddress(address)))
        metastores.push(metastore)
        return metastore
      },
    },
    close: async () => {
      await Promise.all(metastores.map(metastore => metastore.close()))
    },
  }
}
