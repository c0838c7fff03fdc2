// Releases before 0.18.0 open a segment on only the nodes that are up, and cannot seal it without half of them.
//
// Areas: broker/start

import { expect, it } from 'vitest'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { cliPath, runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { type ReleaseName, withRelease } from './releases.ts'

type Node = { readonly url: string }

const switchLog = (node: Node, spec: string): Promise<unknown> =>
  withClient(node, client => client.admin().switchLog(spec))

/** The number of replicas of each leaf of each segment. */
async function replicaCounts(node: Node): Promise<readonly number[]> {
  const { segments } = await withClient(node, client => client.admin().describeLog())
  return segments.flatMap(nativePlacements).map(({ servers }) => servers.length)
}

async function waitForHealth({ url }: Node, text: string): Promise<void> {
  await until(async () =>
    (await (await fetch(`${url.replace('ws', 'http')}/health`)).text()).includes(text),
  )
}

/** Runs `work` with nodes of the release, and with the first of them. */
function withOldCluster(
  release: ReleaseName,
  nodes: number,
  work: (cluster: ClusterOfProcesses, first: Node) => Promise<void>,
): Promise<void> {
  return withRelease(release, ({ cli }) =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, nodes, { cli })
      try {
        await until(() => cluster.isHealthy())
        await work(cluster, { url: cluster.urls[0] as string })
      } finally {
        await cluster.close()
      }
    }),
  )
}

it.each([
  { spec: 'native', dead: [1], survivors: [0], away: 2, returns: true },
  { spec: 'striped:2:native', dead: [2, 3], survivors: [0, 1], away: 4, returns: false },
])(
  'continues a $spec log that 0.15.0 has left stuck without the nodes $dead, once the others are upgraded',
  ({ spec, dead, survivors, away, returns }) =>
    withOldCluster('0.15.0', away + 1, async (cluster, first) => {
      await write(first, 'a')
      await cluster.kill(away, 'SIGTERM')
      await write(first, 'b')
      await switchLog(first, spec)
      await write(first, 'c')
      expect((await replicaCounts(first)).at(-1)).toBe(away)
      await Promise.all(dead.map(node => cluster.kill(node)))
      await waitForHealth(first, `${survivors.length} of ${away} log servers`)

      await Promise.all(survivors.map(node => cluster.kill(node, 'SIGTERM')))
      await Promise.all([...survivors, away].map(node => cluster.startNode(node, cliPath)))
      await write(first, 'd')
      await until(async () => (await replicaCounts(first)).every(count => count === away + 1))

      for (const node of dead) {
        const name = cluster.names[node] as string
        if (returns) await cluster.startNode(node, cliPath)
        else await withClient(first, client => client.admin().removeNode(name))
      }
      expect(await runCli(['health', '--wait', '60', '--url', first.url])).toMatchObject({
        code: 0,
      })
      await cluster.kill(0)
      expect(await read({ url: cluster.urls[away] as string })).toEqual(['a', 'b', 'c', 'd'])
    }),
)
