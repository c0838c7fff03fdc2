// Once a level is finalized, the previous release rejects the data without modifying it.
//
// Areas: broker/core/state, broker/core/host

import { execFileSync } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { cliPath, startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { withPreviousLevel } from './releases.ts'

const levelOf = (data: string): number => Number(readFileSync(join(data, 'VERSION'), 'utf8'))

/** The checksums of all files but the locks. */
const contentOf = (data: string): string =>
  execFileSync('sh', ['-c', "find . -type f ! -name 'LOCK*' | sort | xargs cksum"], {
    cwd: data,
    encoding: 'utf8',
  })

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
