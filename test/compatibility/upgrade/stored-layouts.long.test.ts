// What a release stored in several log directories, standalone and as a cluster node, opens intact at other paths.
// write-layout-fixtures.ts wrote the fixtures.
//
// Areas: broker/core/host, broker/start, loglets/file

import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { freePort } from '../../harness/free-port.ts'
import { write } from '../../support/broker/start/bucket.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Contents, contentsOf } from './contents.ts'
import { layouts } from './layouts.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const formats = readdirSync(fixtures).filter(name =>
  existsSync(join(fixtures, name, 'cluster.tar.gz')),
)

describe.each(formats)('data of %s', format => {
  it.each(Object.entries(layouts))(
    'in the layout %s replays intact and accepts appends',
    (name, flags) =>
      withDirectory(async root => {
        execFileSync('tar', ['-xzf', join(fixtures, format, `${name}.tar.gz`), '-C', root])
        const expected = JSON.parse(readFileSync(join(root, 'contents.json'), 'utf8')) as Contents
        const data = join(root, 'data')
        rmSync(join(data, 'state'), { recursive: true })
        const args = [...flags(root, await freePort()), '--log-retention-ms', '-1']
        const broker = await startBrokerProcess({ data, args })
        try {
          expect(await contentsOf(broker.url)).toEqual(expected)
          expect(expected.records['orders']).toHaveLength(41)
          await write(broker, 'new')
          expect((await contentsOf(broker.url)).records['orders']).toHaveLength(42)
        } finally {
          await broker.kill('SIGKILL')
        }
      }),
  )
})
