// ZooKeeper sessions need feature level 20; for rolling-upgrade.long.test.ts.

import { expect } from 'vitest'
import {
  type Endpoint,
  fourLetterCommand,
  ZooKeeperClient,
} from '../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import type { ClusterOfProcesses } from '../../support/cluster.ts'

export function zookeeperSessions({ zookeeperPorts }: ClusterOfProcesses) {
  const [first, , last] = zookeeperPorts.map(port => ({ port })) as [Endpoint, Endpoint, Endpoint]
  return {
    async expectClosed(): Promise<void> {
      await expect(ZooKeeperClient.connect(first)).rejects.toMatchObject({ code: 'ConnectionLoss' })
      expect(await fourLetterCommand(first, 'isro')).toBe('null')
    },
    async expectOpen(): Promise<void> {
      await expect.poll(() => fourLetterCommand(first, 'isro')).toBe('rw')
      const zk = await ZooKeeperClient.connect(first)
      await zk.call(op.create('/lock', '', { mode: createModes.ephemeral }))
      await expect.poll(() => fourLetterCommand(last, 'isro')).toBe('rw')
      const moved = await ZooKeeperClient.connect({ ...last, session: zk.session })
      expect(await moved.call(op.getEphemerals())).toEqual(['/lock'])
      await moved.close()
    },
  }
}
