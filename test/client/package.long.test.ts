// The package `logloom-client` as users get it: packed, and installed by npm in an empty project.
//
// Areas: scripts, package.json

import { execFile } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import * as sdk from '../../client/index.ts'
import * as hooks from '../../client/react/index.ts'
import { type KafkaTestBroker, startKafkaBroker } from '../broker/kafka/start-kafka-broker.ts'
import { rootDirectory } from '../repo/sources.ts'
import { sideOf } from '../support/broker/kafka/side-of.ts'
import { framings, topicWith } from '../support/client/reader/kafka-batches.ts'
import { npm, packClient } from '../support/packages.ts'
import { suiteDirectory, temporaryDirectory } from '../support/test-directory.ts'

const execute = promisify(execFile)
const project = suiteDirectory()
let tarball: string
let kafka: KafkaTestBroker

beforeAll(async () => {
  kafka = await startKafkaBroker()
  writeFileSync(join(project, 'package.json'), '{"private":true,"type":"module"}')
  tarball = await packClient(project)
  await npm(project, ['install', tarball])
})

afterAll(() => kafka.close())

/** Runs a module in the project. @returns the JSON that it prints */
async function run(code: string, flags: readonly string[] = []): Promise<unknown> {
  const args = [...flags, '--no-warnings', '--input-type=module', '-e', code]
  const { stdout } = await execute(process.execPath, args, { cwd: project })
  return JSON.parse(stdout)
}

function installedFiles(): readonly string[] {
  const folder = join(project, 'node_modules')
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .map(name => join(folder, name))
    .filter(path => statSync(path).isFile())
}

describe('the installed package', () => {
  it('has two dependencies, and no install scripts', () => {
    const { packages } = JSON.parse(readFileSync(join(project, 'package-lock.json'), 'utf8')) as {
      packages: Readonly<Record<string, { readonly hasInstallScript?: boolean }>>
    }
    const names = ['fzstd', 'logloom-client', 'ws'].map(name => `node_modules/${name}`)
    expect(Object.keys(packages)).toEqual(['', ...names])
    expect(names.filter(name => packages[name]?.hasInstallScript)).toEqual([])
  })

  it('takes less than 6.6 MB, and has no native code', () => {
    const files = installedFiles()
    const blockBytes = 4096
    const blocks = files.reduce((sum, path) => sum + Math.ceil(statSync(path).size / blockBytes), 0)
    expect(blocks * blockBytes).toBeLessThan(6_600_000)
    expect(
      files.filter(path => !/(\.([cm]?js|c?ts|json|md|js\.map)|\/LICENSE)$/.test(path)),
    ).toEqual([])
  })

  it('has its license and that of msgpackr', () => {
    const licenses = ['LICENSE', 'dist/msgpackr/LICENSE']
    expect(installedFiles()).toEqual(
      expect.arrayContaining(
        licenses.map(name => join(project, 'node_modules/logloom-client', name)),
      ),
    )
  })

  it('has the exports of logloom/client, also with require', async () => {
    const names = await run(`
      const required = (await import('node:module')).createRequire(process.cwd() + '/')('logloom-client')
      console.log(JSON.stringify([await import('logloom-client'), required].map(Object.keys)))`)
    expect(names).toEqual([Object.keys(sdk).sort(), Object.keys(sdk).sort()])
  })

  it('gives require and import the same classes, in Node and in a bundle', async () => {
    const isSame = await run(`
      const required = (await import('node:module')).createRequire(process.cwd() + '/')('logloom-client')
      console.log(required.LogloomError === (await import('logloom-client')).LogloomError)`)
    expect(isSame).toBe(true)
    const stdin = { contents: "require('logloom-client')", resolveDir: project }
    const { metafile } = await build({ stdin, bundle: true, write: false, metafile: true })
    expect(Object.keys(metafile.inputs).filter(path => path.includes('commonjs'))).toEqual([])
  })

  it.each([
    ['Node', []],
    ['browser', ['--conditions=browser', '--experimental-websocket']],
  ])('writes and reads with its %s build, including Kafka batches', async (name, flags) => {
    const side = sideOf(kafka)
    const topic = await topicWith(side, name, [framings.lz4, framings.snappy, framings.zstd], 1)
    side.close()
    const values = await run(
      `
      import { connect } from 'logloom-client'
      process.on('warning', ({ name, message }) => name === 'LogloomWarning' && console.log(message))
      console.warn = console.log
      const client = await connect('${kafka.broker.url}')
      await client.producer().send('${topic}', { value: 'x'.repeat(3000) })
      const values = []
      for await (const { value } of client.read('${topic}', { from: 'beginning', until: 'end' })) values.push(value)
      await client.close()
      console.log(JSON.stringify(values))`,
      flags,
    )
    expect(values).toEqual(['value 0', 'value 0', 'value 0', 'x'.repeat(3000)])
  })

  it('shares errors and typed topics with logloom/client', async () => {
    const results = await run(`
      import * as small from 'logloom-client'
      import * as full from '${join(rootDirectory, 'dist/broker/bundle/client.js')}'
      const client = await small.connect('${kafka.broker.url}')
      const { offset } = await client.producer().send(full.topic('typed'), { value: 1 })
      const error = await client.admin().describeTopic('missing').catch(error => error)
      await client.close()
      const isSameClass = small.LogloomError === full.LogloomError
      console.log(JSON.stringify({ offset, isSameClass, isInstance: error instanceof full.LogloomError }))`)
    expect(results).toEqual({ offset: 0, isSameClass: false, isInstance: true })
  })

  it.each([
    ['app.ts', 'nodenext'],
    ['app.cts', 'node16'],
  ])('has types for %s that need no other package', async (file, module) => {
    const code = `
      import { connectWriter, LogloomError, topic } from 'logloom-client'
      declare const client: Awaited<ReturnType<typeof connectWriter>>
      // @ts-expect-error
      void client.producer().send(topic<number>('t'), { value: 'text' })
      export const codeOf = (error: unknown) => (error instanceof LogloomError ? error.code : undefined)`
    const compilerOptions = { strict: true, noEmit: true, module, target: 'esnext', types: [] }
    writeFileSync(join(project, file), code)
    writeFileSync(
      join(project, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, files: [file] }),
    )
    const compiler = join(rootDirectory, 'node_modules/typescript/bin/tsc')
    const { stdout } = await execute(process.execPath, [compiler, '-p', project]).catch(
      (error: { readonly stdout: string }) => error,
    )
    expect(stdout).toBe('')
  })

  it('has the React hooks, which import only React from outside', async () => {
    const { metafile } = await build({
      stdin: { contents: "export * from 'logloom-client/react'", resolveDir: project },
      bundle: true,
      format: 'esm',
      external: ['react'],
      write: false,
      metafile: true,
    })
    expect(metafile.outputs['stdin.js']?.exports.sort()).toEqual(Object.keys(hooks).sort())
    const entryPoint = join(project, 'node_modules/logloom-client/dist/client/react/index')
    expect(readFileSync(`${entryPoint}.js`, 'utf8')).toMatch(/^(\/\/.*\n)*'use client'/)
    expect(installedFiles()).toContain(`${entryPoint}.d.ts`)
  })

  it('bundles for browsers', async () => {
    const { warnings } = await build({
      stdin: { contents: "export * from 'logloom-client'", resolveDir: project },
      bundle: true,
      format: 'esm',
      write: false,
    })
    expect(warnings).toEqual([])
  })
})

it.each([
  ['node', ['jest@30.5.2']],
  ['jsdom', ['jest@29.7.0', 'jest-environment-jsdom@29.7.0']],
])("works in a CommonJS project in Jest's %s environment, with %j", async (name, packages) => {
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, 'package.json'), '{"private":true}')
  await npm(cwd, ['install', tarball, ...packages, 'react@19.3.1'])
  symlinkSync(rootDirectory, join(cwd, 'node_modules/logloom'))
  cpSync(join(import.meta.dirname, 'jest-suite.cjs'), join(cwd, 'app.test.js'))
  const side = sideOf(kafka)
  const topic = await topicWith(
    side,
    `jest-${name}`,
    [framings.lz4, framings.snappy, framings.zstd],
    1,
  )
  side.close()
  const given = { url: kafka.broker.url, topic, sdk: Object.keys(sdk), hooks: Object.keys(hooks) }
  const env = { ...process.env, NODE_OPTIONS: '', GIVEN: JSON.stringify(given) }
  const { stdout, stderr } = await execute(
    process.execPath,
    ['node_modules/jest/bin/jest.js', '--json', `--env=${name}`],
    { cwd, env },
  )
  expect(JSON.parse(stdout)).toMatchObject({ numPassedTests: 5 })
  // A chunk that cannot be loaded has a fallback, and only warns.
  expect(stderr).not.toContain('LogloomWarning')
})

describe("Bun's entry point of logloom/client", () => {
  const entryPoint = 'client/package/bun.cjs'

  it('has the exports of the SDK', async () => {
    const code = `import sdk from '${join(rootDirectory, entryPoint)}'; console.log(JSON.stringify(Object.keys(sdk)))`
    expect(await run(code)).toEqual(Object.keys(sdk).sort())
  })

  it('explains an installation without a build', async () => {
    cpSync(join(rootDirectory, entryPoint), join(project, entryPoint))
    await expect(run(`import './${entryPoint}'`)).rejects.toThrow(/Install a tarball instead/)
  })
})
