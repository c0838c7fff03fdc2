// What must hold in a cluster during and after an upgrade.

import { expect } from 'vitest'
import { hashCheckEvery } from '../../../broker/core/engine/hash-checks.ts'
import type { Client } from '../../../client/index.ts'
import { connected, dump } from '../../support/broker/core/snapshot/dump.ts'
import { runCli } from '../../support/broker-process.ts'
import type { ClusterOfProcesses } from '../../support/cluster.ts'
import { until } from '../../support/until.ts'
import type { Clients } from './clients.ts'

/** The check that an operator runs before upgrading the next node. */
export async function expectHealth(cluster: ClusterOfProcesses): Promise<void> {
  const url = cluster.urls.join()
  const { code, stdout } = await runCli(['health', '--wait', '30', '--url', url])
  // Reports the cause if a broker has stopped.
  await expectAgreement(cluster)
  expect(code, stdout).toBe(0)
}

/** No broker has exited or detected state divergence. */
export async function expectAgreement(cluster: ClusterOfProcesses): Promise<void> {
  for (const [node, name] of cluster.names.entries()) {
    const stderr = cluster.stderr(node)
    expect(stderr, name).not.toContain('STATE_DIVERGED')
    expect(await cluster.hasEnded(node), `${name} exited: ${stderr}`).toBe(false)
  }
}

/** Waits until the log has passed a position at which the brokers compare state hashes. */
export async function passHashCheck(client: Client): Promise<void> {
  const admin = client.admin()
  const { tail } = await admin.describeLog()
  const next = Math.ceil(tail / hashCheckEvery.value) * hashCheckEvery.value
  // Only a log that stops growing times out, not a slow one.
  for (let reached = tail; reached <= next; ) {
    const previous = reached
    reached = await until(async () => {
      const log = await admin.describeLog()
      return log.tail > previous && log.tail
    })
  }
}

/** Ends the clients. No acked record is lost, duplicated or reordered, and all brokers have the same contents. */
export async function expectNothingLost(
  cluster: ClusterOfProcesses,
  clients: Clients,
  client: Client,
): Promise<void> {
  const { faults, found } = await clients.end(client)
  expect(faults).toEqual([])
  expect(found).toMatchObject({
    acked: found.attempted,
    lost: 0,
    unseen: 0,
    duplicate: 0,
    inconsistentOffsets: 0,
    phantom: 0,
    reordered: 0,
    pollNonmonotonic: 0,
    pollSkip: 0,
  })
  const [first, ...others] = await Promise.all(cluster.urls.map(url => connected(url, dump)))
  for (const other of others) expect(other).toEqual(first)
  await expectAgreement(cluster)
}
