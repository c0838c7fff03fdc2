// The broker and the CLI reject a Node release that is older than the package's `engines`.

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { nodeVersionMin } from '../../../broker/start/runtime.ts'
import { rootDirectory } from '../../repo/sources.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const tooOld = ['26.0.0', '26.9.0', '26.14.3', '24.20.0']

it('requires the version that the manifest, the workflow and the image name', () => {
  const read = (path: string): string => readFileSync(join(rootDirectory, path), 'utf8')
  expect(JSON.parse(read('package.json')).engines.node).toBe(`>=${nodeVersionMin}`)
  expect(read('.github/workflows/test.yml')).toContain(`node-version: '${nodeVersionMin}'`)
  expect(read('examples/docker/Dockerfile')).toContain(`FROM node:${nodeVersionMin}-slim`)
})

it.each(tooOld)('startBroker rejects Node %s before it writes anything', async version => {
  const data = temporaryDirectory()
  const { node } = process.versions
  Object.defineProperty(process.versions, 'node', { value: version })
  const starting = startBroker({ data, port: 0 })
  Object.defineProperty(process.versions, 'node', { value: node })
  await expect(starting).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: `Node ${version} is too old for the broker`,
  })
  expect(readdirSync(data)).toEqual([])
})

it.each(tooOld)('the CLI rejects Node %s', version => {
  const launcher = JSON.stringify(join(rootDirectory, 'broker/cli/logloom.cjs'))
  const program = `Object.defineProperty(process.versions, 'node', { value: '${version}' }); require(${launcher})`
  expect(spawnSync(process.execPath, ['-e', program], { encoding: 'utf8' })).toMatchObject({
    status: 1,
    stderr: `logloom: Node ${version} is too old; install Node ${nodeVersionMin} or newer\n`,
  })
})
