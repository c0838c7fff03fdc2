// The administration of topics, security and connections, with authentication required.

import { healMs } from '../cluster-scenario.ts'
import type { RunResult } from '../log-scenario.ts'
import { checkEqual, checkFields } from './checks.ts'
import {
  accessAdmin,
  keySweepMs,
  quotaAdmin,
  subjectAdmin,
  verifyKeyExpiry,
} from './security-admin.ts'
import { ServiceClient } from './service-client.ts'
import { type ServiceCluster, simulateServices } from './service-cluster.ts'
import { TopicAdmin } from './topic-admin.ts'

export function adminScenario(seed: number): Promise<RunResult> {
  return simulateServices(seed, {
    settings: { authentication: 'required', autoCreateTopicsEnable: false },
    logLines: { 'authentication failed': [], denied: [] },
    hasLaggingBroker: seed % 4 < 2,
    workload: cluster => ({
      clients: [
        () => new TopicAdmin(cluster, 'managed').run(),
        () => accessAdmin(cluster),
        () => quotaAdmin(cluster),
        () => subjectAdmin(cluster),
      ],
      verifyMs: keySweepMs + healMs,
      verify: async () => {
        await verifyConnections(cluster)
        await verifyKeyExpiry(cluster)
      },
    }),
  })
}

async function verifyConnections(cluster: ServiceCluster): Promise<void> {
  const admin = new ServiceClient(cluster, { isSticky: true })
  const { node } = await admin.connect()
  const other = await new ServiceClient(cluster, { name: 'other' }).open(node)
  const { connections } = await admin.read('listConnections')
  const connection = connections.find(({ client }) => client === 'other')?.id
  checkFields('closeConnection', await admin.read('closeConnection', { connection }), {
    closed: true,
  })
  await cluster.strict.until('closeConnection', 1000, () => !other.isOpen)
  checkEqual('the close code', other.closeCode, 1001)
  checkFields('closeConnection', await admin.read('closeConnection', { connection }), {
    closed: false,
  })
}
