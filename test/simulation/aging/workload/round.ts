// What an activity gets in each round. It must use new names, and delete whatever does not expire by itself.

import type { Client } from '../../../../client/index.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { type AgingCluster, adminToken } from '../cluster.ts'

export interface Round {
  readonly cluster: AgingCluster
  /** Unique to this round and activity. */
  readonly name: string
  /** It stays connected for the whole test. */
  readonly client: Client
  /** It disconnects after the activity, which abandons what it has opened. */
  readonly raw: RawClient
}

/** It may return a cleanup, which runs after the round's days have passed. */
export type Activity = (round: Round) => Promise<(() => Promise<unknown>) | void>

/** These exist for the whole test, while their contents and their clients come and go. */
export const permanent = {
  topic: 'events',
  compacted: 'profiles',
  table: 'sessions',
  jobs: 'mail',
  group: 'billing',
  /** It never has members, so its offsets can be reset at any time. */
  idleGroup: 'reports',
  queue: 'workers',
} as const

export async function connectRaw(
  cluster: AgingCluster,
  client: string,
  token = adminToken,
): Promise<RawClient> {
  const raw = await RawClient.dial(cluster.node('n2').url)
  await raw.call('hello', { protocol: 1, client, auth: { token } })
  return raw
}
