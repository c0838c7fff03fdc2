// Writes the fixture for stored-cluster.long.test.ts: the data directories of three nodes that were stopped in turn.
//
// Usage: node dist/test/compatibility/upgrade/write-cluster-fixture.js BUILT-RELEASE test/fixtures/format-N

import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { contentsOf } from './contents.ts'
import { forgetMachine, pastClock, tarOptions } from './fixture-clock.ts'
import { runGroupWorkload } from './group-workload.ts'
import { releaseIn } from './release.ts'

const [folder, target] = process.argv.slice(2)
if (folder === undefined || target === undefined)
  throw new Error('usage: write-cluster-fixture.js BUILT-RELEASE FOLDER-OF-THE-FIXTURE')
const archive = resolve(target, 'three-nodes.tar.gz')
if (existsSync(archive)) throw new Error(`${archive} exists, and must not change`)
const { cli, client } = await releaseIn(folder)

await withDirectory(async root => {
  const cluster = await ClusterOfProcesses.start(root, 3, { cli, env: pastClock })
  try {
    await using sdk = await client.connect(cluster.urls)
    await until(async () => {
      const { findings } = await sdk.admin().health()
      return findings.every(({ code }) => code !== 'UPGRADE_PENDING')
    })
    await runGroupWorkload(sdk)
    await sdk.close()
    const contents = await contentsOf(cluster.urls[0] as string)
    await writeFile(join(root, 'contents.json'), JSON.stringify(contents))
    for (const node of cluster.names.keys()) await cluster.kill(node, 'SIGTERM')
  } finally {
    await cluster.close()
  }
  for (const name of cluster.names) await forgetMachine(join(root, name, 'data'))
  execFileSync('tar', [...tarOptions, '--exclude=RESERVE', '-czf', archive, '-C', root, '.'])
})
