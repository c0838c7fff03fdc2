// The last nodes of a cluster to shut down cannot write, so they must not wait for writes.

import { afterEach, expect, it } from 'vitest'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'

let nodes: ThreeNodes

afterEach(() => nodes.close())

// The test would time out if the node waited for the full drain timeout.
it('a node without a quorum shuts down although a proposal is pending', async () => {
  nodes = await ThreeNodes.prepare()
  await nodes.startAll(() => ({ drainMs: 600_000 }))
  const client = await nodes.connect('n1')
  await client.admin().createTopic('before')
  await nodes.stop('n2')
  await nodes.stop('n3')
  const broker = nodes.running.get('n1')
  const unanswered = client.admin().createTopic('after')
  unanswered.catch(() => {})
  await until(() => (broker?.broker.health().status ?? 'ok') !== 'ok')
  await client.close()
  await nodes.stop('n1')
  await expect(unanswered).rejects.toThrow()
})
