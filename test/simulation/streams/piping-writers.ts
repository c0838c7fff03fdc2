// Writers that are attached to streams by a lease: some keep sending heartbeats, and some die.

import { leaseState } from '../../../broker/applications/leases/state/lease-machine.ts'
import { streamLimits } from '../../../wire/streams.ts'
import { healMs } from '../cluster-scenario.ts'
import { check, checkEqual } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { pickRecent, type StreamRef } from './stream-clients.ts'
import { lastVersion } from './stream-history.ts'
import type { StreamModel } from './stream-model.ts'

/** During the faults, writers take streams from each other. They send no heartbeats. */
export function attachWriters(cluster: ServiceCluster, model: StreamModel): Promise<void> {
  const client = new ServiceClient(cluster)
  return repeat(cluster, 300, async () => {
    const target = pickRecent(cluster, model)
    if (target === undefined) return
    const fields = {
      stream: target.stream,
      topicId: target.topicId,
      pipe: cluster.rng.pick(['p1', 'p2']),
    }
    await client.tryWrite('appendStream', fields, ['STREAM_CLOSED', 'UNKNOWN_TOPIC'])
  })
}

/** Attaches two streams. Only the one without heartbeats must fail, although the other's writer changes brokers. */
export async function failDeadWriter(
  cluster: ServiceCluster,
  { history }: StreamModel,
): Promise<void> {
  const { clock } = cluster
  const client = new ServiceClient(cluster)
  const attach = async (stream: string): Promise<StreamRef> => {
    await client.write('createStream', { stream, ifNotExists: true })
    const { topicId, attached } = await client.write('appendStream', { stream, pipe: stream })
    checkEqual(`the attachment of ${stream}`, attached, true)
    return { stream, topicId: Number(topicId) }
  }
  const stateOf = ({ topicId }: StreamRef): string => lastVersion(history.of(topicId)).state
  const live = await attach('live')
  const startedAt = clock.now()
  const dead = await attach('dead')
  while (stateOf(dead) === 'open') {
    check(clock.now() < startedAt + healMs, 'the stream of a dead writer stays open')
    await client.read('heartbeatStreams', { pipe: live.stream, topicIds: [live.topicId] })
    await clock.sleep(500)
  }
  const silentMs = clock.now() - startedAt
  check(silentMs >= streamLimits.streamWriterTimeoutMs, `a writer timed out after ${silentMs} ms`)
  checkEqual('the streams of a live and a dead writer', [live, dead].map(stateOf), [
    'open',
    'failed',
  ])
}

/** Call it once all streams are gone. */
export function expectNoLeases({ nodes }: ServiceCluster): void {
  for (const { name, broker } of nodes)
    checkEqual(`the leases on ${name}`, broker.machineOf(leaseState).size, 0)
}
