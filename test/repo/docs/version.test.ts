import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { packageVersion } from '../../../broker/core/host/package-version.ts'
import { rootDirectory } from '../sources.ts'

it.each(['README.md', 'docs/start/install.md', 'docs/operate/deploy.md'])(
  '%s installs the file that `npm pack` writes',
  page => {
    const names = readFileSync(join(rootDirectory, page), 'utf8').match(/logloom-[\d.]+\.tgz/g)
    expect([...new Set(names)]).toEqual([`logloom-${packageVersion()}.tgz`])
  },
)

it('docs/start/install.md installs the file that `npm run pack:client` writes', () => {
  const page = readFileSync(join(rootDirectory, 'docs/start/install.md'), 'utf8')
  expect(page.match(/logloom-client-[\d.]+\.tgz/g)).toEqual([
    `logloom-client-${packageVersion()}.tgz`,
  ])
})
