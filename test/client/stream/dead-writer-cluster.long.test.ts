// A writer dies together with its broker, which may also be the maintenance leader or have the sequencer.
//
// Areas: broker/applications/streams

import { expect, it } from 'vitest'
import { connect } from '../../../client/index.ts'
import { readAll } from '../../broker/applications/streams/helpers.ts'
import { startSilentPipe } from '../../support/client/silent-pipe.ts'
import { withCluster } from '../../support/cluster.ts'
import { until } from '../../support/until.ts'
import { abandoned, startWriterProcess } from './dead-writer.ts'

it('tells a dead writer from one that fails over, whichever node crashes or hangs', () =>
  withCluster(async (cluster, reader) => {
    for (const [node, url] of cluster.urls.entries()) {
      await until(() => cluster.isHealthy())
      const client = await connect([url, ...cluster.urls.filter(other => other !== url)])
      const healthy = await startSilentPipe(client, `healthy/${node}`)
      const kill = await startWriterProcess(url, `killed/${node}`, reader)
      if (node === 1) cluster.pause(node)
      else await cluster.kill(node)
      await kill()
      expect(await readAll(reader.stream(`killed/${node}`))).toMatchObject(abandoned)
      expect(await healthy.finish()).toBeUndefined()
      await client.close()
      await cluster.kill(node)
      await cluster.startNode(node)
    }
  }))
