// New formats are enabled only when all members run this release, including those that are down. From then on an older
// release rejects the data without modifying it.
//
// Areas: broker/core/state, broker/core/host

import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { connect } from '../../../client/index.ts'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import { type Bucket, read, startBucket, write } from '../../support/broker/start/bucket.ts'
import { cliPath, runCli, startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { withPreviousLevel, withRelease } from './releases.ts'

const levelOf = (data: string): number => Number(readFileSync(join(data, 'VERSION'), 'utf8'))

/** The checksums of all files but the locks. */
const contentOf = (data: string): string =>
  execFileSync('sh', ['-c', "find . -type f ! -name 'LOCK*' | sort | xargs cksum"], {
    cwd: data,
    encoding: 'utf8',
  })

const blockFormats = ({ objects }: Bucket): readonly string[] => [
  ...new Set(
    [...objects].flatMap(([key, bytes]) =>
      key.includes('/b/') ? bytes.toString('latin1', 0, 4) : [],
    ),
  ),
]

it('a release of the previous level rejects the directory of a standalone broker that was upgraded', () =>
  withPreviousLevel(({ cli }) =>
    withDirectory(async data => {
      for (const [release, value] of [
        [cli, 'old'],
        [cliPath, 'new'],
      ] as const) {
        const broker = await startBrokerProcess({ data, cli: release })
        await write(broker, value)
        await broker.kill('SIGTERM')
      }
      const before = contentOf(data)
      await expect(startBrokerProcess({ data, cli })).rejects.toThrow('DATA_DIR_NEWER')
      expect(contentOf(data)).toBe(before)

      // The state and the log are marked, too.
      writeFileSync(join(data, 'VERSION'), '1\n')
      await expect(startBrokerProcess({ data, cli })).rejects.toThrow('DATA_DIR_NEWER')
      rmSync(join(data, 'state'), { recursive: true })
      await expect(startBrokerProcess({ data, cli })).rejects.toThrow('newer than this broker')

      const broker = await startBrokerProcess({ data })
      expect(await read(broker)).toEqual(['old', 'new'])
      await broker.kill('SIGTERM')
      expect(levelOf(data)).toBe(featureLevel)
    }),
  ))

it('a release below level 20 rejects a snapshot with a verifiable topic', () =>
  withRelease('0.8.1', ({ cli }) =>
    withDirectory(async directory => {
      const config = { [verifiableConfigKey]: 'true' }
      const file = join(directory, 'audit.snapshot')
      const source = await startBrokerProcess({ data: join(directory, 'source') })
      const client = await connect(source.url)
      await client.admin().createTopic('audit', { config })
      await client.close()
      await runCli(['snapshot', 'create', file, '--url', source.url])
      await source.kill('SIGTERM')
      const old = await startBrokerProcess({ data: join(directory, 'old'), cli })
      const restored = await runCli(['snapshot', 'restore', file, '--move', '--url', old.url])
      const listed = await runCli(['topic', 'list', '--url', old.url])
      await old.kill('SIGTERM')
      expect(restored.stderr).toContain(verifiableConfigKey)
      expect(listed.stdout).not.toContain('audit')
    }),
  ))

it('a cluster writes the old formats until its last member is upgraded', async () => {
  const s3 = await startBucket()
  await withRelease('0.2.0', ({ cli }) =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, 3, {
        cli,
        args: ['--loglet', s3.spec],
      })
      const levels = (): number[] =>
        cluster.names.map(name => levelOf(join(directory, name, 'data')))
      const written: string[] = []
      const restart = async (node: number, release: string): Promise<void> => {
        await cluster.kill(node, 'SIGTERM')
        await cluster.startNode(node, release)
        const url = cluster.urls[node] as string
        written.push(`record ${written.length}`)
        await write({ url }, written.at(-1) as string)
        expect(await read({ url })).toEqual(written)
      }
      try {
        await restart(0, cliPath)
        // Only this release is running now, but the third member could come back with the old one.
        await cluster.kill(2, 'SIGTERM')
        await restart(1, cliPath)
        const client = await connect(cluster.urls[0] as string)
        await client.admin().sealLog()
        await client.admin().moveSegment(0, s3.spec.replace('/log?', '/moved?'))
        await client.close()
        await restart(2, cli)
        await restart(0, cli)
        expect(blockFormats(s3)).toEqual(['LLB1'])
        expect(levels()).toEqual([1, 1, 1])

        await restart(0, cliPath)
        await restart(2, cliPath)
        await until(() => levels().every(level => level === featureLevel))
        await restart(1, cliPath)
        expect(blockFormats(s3)).toContain('LLB2')
        await expect(restart(1, cli)).rejects.toThrow('DATA_DIR_NEWER')
        await restart(1, cliPath)
      } finally {
        await cluster.close()
      }
    }),
  )
})
