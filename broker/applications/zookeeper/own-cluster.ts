// Rejects a `zookeeper://` loglet on this cluster's own port, where each append would wait for another append.
// Addresses cannot tell, because of DNS and proxies, so it opens a session there and looks for it in its own state.

import { parseAddress } from '../../../loglets/backend-address.ts'
import { LogletSpecError } from '../../../loglets/contract.ts'
import { leafOf, parseSpec } from '../../../loglets/spec.ts'
import { ZooKeeperError } from '../../../loglets/zookeeper/zookeeper.ts'
import { zookeeperAddress } from '../../../loglets/zookeeper/zookeeper-provider.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { openSession } from '../../core/backends/zookeeper.ts'
import type { HandlerContext } from '../../service/context.ts'
import { zookeeperState } from './state/machine.ts'

/** @throws INVALID_SPEC */
export async function rejectOwnCluster(context: HandlerContext, spec: string): Promise<void> {
  if (!(await isOwnCluster(context, spec))) return
  throw new LogloomError(
    'INVALID_SPEC',
    `${spec} is the ZooKeeper port of this cluster, which cannot store its own log`,
    { spec },
    { hint: 'use the address of a separate ZooKeeper ensemble, or another loglet' },
  )
}

async function isOwnCluster({ broker, settings }: HandlerContext, spec: string): Promise<boolean> {
  try {
    const { kind, address = '' } = leafOf(parseSpec(spec))
    if (kind !== 'zookeeper') return false
    const session = openSession(settings, parseAddress(kind, address, zookeeperAddress))
    try {
      await session.exists('/')
      await broker.fresh()
      return broker.machineOf(zookeeperState).sessions.get(Number(session.id)) !== undefined
    } finally {
      await session.close()
    }
  } catch (error) {
    // The probe that follows meets the same error, and reports it with its remedy.
    if (error instanceof LogletSpecError || error instanceof ZooKeeperError) return false
    throw error
  }
}
