// A standalone broker moves to `storage`: from each kind of log, from the data of earlier releases, and with a crash at
// each step. Afterwards the directory can be deleted.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { contentsOf } from '../../compatibility/upgrade/contents.ts'
import type { Expected } from '../../compatibility/upgrade/fixture.ts'
import { logDirNames } from '../../compatibility/upgrade/layouts.ts'
import { freePort } from '../../harness/free-port.ts'
import {
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { read } from '../../support/broker/start/bucket.ts'
import { cliPath } from '../../support/broker-process.ts'
import type { FakeRequest } from '../../support/loglets/s3/fake-s3.ts'
import { until } from '../../support/until.ts'
import { withAdmin } from '../kafka/start-kafka-broker.ts'
import { keepWriting } from './keep-writing.ts'

const fixtures = fileURLToPath(new URL('../../fixtures/', import.meta.url))
const standalone = { storage: '' }
const foreign = { code: 'DATA_DIR_FOREIGN' }

function kafkaOf({ port }: Pick<RunningBroker, 'port'>): Kafka {
  const retry = { retries: 10_000, maxRetryTime: 200, initialRetryTime: 50 }
  return new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, retry })
}

async function kafkaClusterIdOf(broker: RunningBroker): Promise<string> {
  return (await withAdmin(kafkaOf(broker), admin => admin.describeCluster())).clusterId
}

describe('a standalone broker', () => {
  const logs: Readonly<Record<string, (spec: (prefix?: string) => string) => StartBrokerOptions>> =
    {
      files: () => ({}),
      'the same prefix': spec => ({ loglet: spec() }),
      'files and tiered storage': spec => ({ tierTo: spec('tier'), tierAfterBytes: 0 }),
    }

  it.each(Object.entries(logs))('moves a trimmed log on %s', async (_, optionsOf) => {
    const { start, spec } = await storageBrokers()
    const options = optionsOf(spec)
    const old = await start({ ...standalone, ...options })
    const { data, broker } = old
    await send(old, 'trimmed')
    await broker.trimLog(broker.applied, true)
    await send(old, 'a')
    await broker.sealLog()
    if (options.tierTo !== undefined) await until(() => broker.describeLog().segments[0]?.tiered)
    await send(old, 'b')
    const [contents, clusterId] = [await contentsOf(old.url), await kafkaClusterIdOf(old)]
    await old.close()

    const moved = await start({ data })
    expect(await contentsOf(moved.url)).toEqual(contents)
    await send(moved, 'c')
    await moved.close()
    const hint = expect.stringContaining(`--storage '${spec()}'`)
    await expect(start({ ...standalone, data })).rejects.toMatchObject({ ...foreign, hint })
    const empty = await start()
    expect(await readAll(empty)).toEqual(['a', 'b', 'c'])
    expect(await kafkaClusterIdOf(empty)).toBe(clusterId)
  })

  const archives = readdirSync(fixtures)
    .filter(name => name.startsWith('format-'))
    .map(format => `${format}/killed`)

  it.each([...archives, 'format-5/log-dirs'])('moves the data of %s', async name => {
    const { start, root } = await storageBrokers()
    const hasLogDirs = name.endsWith('log-dirs')
    const data = join(root, 'data')
    mkdirSync(data)
    execFileSync('tar', ['-xzf', join(fixtures, `${name}.tar.gz`), '-C', hasLogDirs ? root : data])
    const json = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'))
    const contents = hasLogDirs
      ? json(join(root, 'contents.json'))
      : (json(join(fixtures, `${name}.json`)) as Expected).contents
    const logDirs = hasLogDirs ? logDirNames.map(dir => join(root, dir)) : []
    await (await start({ data, logDirs, logRetentionMs: -1 })).close()
    const empty = await start({ logRetentionMs: -1 })
    expect(await contentsOf(empty.url)).toEqual(contents)
  })

  it('keeps the offsets after a lost segment', async () => {
    const { start } = await storageBrokers()
    const lost = await start({ ...standalone, loglet: 'memory' })
    await send(lost, 'lost')
    await lost.close()
    const moved = await start({ data: lost.data })
    await send(moved, 'a')
    const contents = await contentsOf(moved.url)
    await moved.close()
    expect(await contentsOf((await start()).url)).toEqual(contents)
  })

  it('keeps its tokens, once the operator supplies the old secrets', async () => {
    const { start, root, secretFile, s3 } = await storageBrokers()
    const secure = { authentication: 'required' } as const
    const old = await start({ ...standalone, ...secure })
    const { data } = old
    const admin = readFileSync(join(data, 'admin.token'), 'utf8').trim()
    const tokens = await withClient(
      old,
      async client => {
        await client.producer().send('t', { value: 'a' })
        const topic = { resource: 'topic', pattern: 'literal', name: 't' } as const
        const principal = 'User:alice'
        await client
          .admin()
          .createAcls([{ ...topic, principal, permission: 'allow', operation: 'read' }])
        const key = await client.admin().createToken({ principal })
        const minted = await client
          .admin()
          .mintToken({ grants: [{ ...topic, operations: ['read'] }] })
        return [admin, key.token, minted.token]
      },
      admin,
    )
    await old.close()

    const [adminTokenFile, tokenKeyFile] = [join(root, 'admin.token'), join(root, 'token.key')]
    copyFileSync(join(data, 'admin.token'), adminTokenFile)
    copyFileSync(join(data, 'token.key'), tokenKeyFile)
    const mistakes = [
      ['adminTokenFile', { adminTokenFile: await secretFile('new', `lla_${'x'.repeat(43)}`) }],
      ['adminTokenFile', { adminTokenFile: join(data, 'admin.token'), tokenKeyFile }],
      ['tokenKeyFile', { adminTokenFile }],
      ['tokenKeyFile', { adminTokenFile, tokenKeyFile: join(root, 'missing') }],
    ] as const
    for (const [key, files] of mistakes)
      await expect(start({ ...secure, ...files, data })).rejects.toMatchObject({ details: { key } })
    expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])

    await (await start({ ...secure, adminTokenFile, tokenKeyFile, data })).close()
    for (const readOnly of [true, false]) {
      const empty = await start({ ...secure, adminTokenFile, tokenKeyFile, readOnly })
      for (const token of tokens) expect(await readAll(empty, token)).toEqual(['a'])
    }
  })

  it('does not leave the signing key of its verifiable topics in a cache', async () => {
    const { start, root } = await storageBrokers()
    const old = await start(standalone)
    const { data } = old
    const config = { 'logloom.verifiable': 'true' }
    await withClient(old, client => client.admin().createTopic('audit', { config }))
    await old.close()
    await expect(start({ data })).rejects.toMatchObject({ details: { key: 'proofKeyFile' } })
    const proofKeyFile = join(root, 'proof.key')
    copyFileSync(join(data, 'proof.key'), proofKeyFile)
    const { checkpoint } = await connected((await start({ data, proofKeyFile })).url, connection =>
      connection.call('fetchCheckpoint', { topic: 'audit', partition: 0 }),
    )
    expect(checkpoint).toContain('/audit/0\n0\n')
  })

  it('is left unchanged if the prefix holds another log, or it has lost its metastore', async () => {
    const { start, spec, s3 } = await storageBrokers()
    const old = await start(standalone)
    const others = [await start(), await start({ ...standalone, loglet: spec('standalone') })]
    for (const broker of [old, ...others]) await send(broker, 'a').then(() => broker.close())
    const { data } = old
    const chain = readFileSync(join(data, 'metastore/register'))
    s3.requests.length = 0
    for (const storage of [spec(), spec('standalone')])
      await expect(start({ data, storage })).rejects.toMatchObject(foreign)
    expect(readFileSync(join(data, 'metastore/register'))).toEqual(chain)
    for (const dir of ['metastore', 'state']) rmSync(join(data, dir), { recursive: true })
    await expect(start({ data, storage: spec('new') })).rejects.toMatchObject(foreign)
    await expect(start({ logDirs: [data], storage: spec('new') })).rejects.toThrow('no log to move')
    expect(s3.requests.filter(({ method }) => method !== 'GET')).toEqual([])
  })

  it('loses and repeats nothing if it is killed at each step, while an empty broker waits', async () => {
    const { start, spec, s3 } = await storageBrokers()
    const port = await freePort()
    const old = await start({ ...standalone, port })
    const { data, url } = old
    const writer = keepWriting(url)
    const producer = kafkaOf(old).producer({ transactionalId: 't', transactionTimeout: 600_000 })
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    const transaction = await producer.transaction()
    await transaction.send({ topic: 't', messages: [{ value: 'before' }] })
    await writer.progress()
    await old.close()

    /** Kills a starting broker when the bucket receives, or has executed, the first matching write. */
    const killAt = async (when: 'before' | 'after', key: RegExp, body = ''): Promise<void> => {
      const args = ['start', '--data', data, '--port', `${port}`, '--storage', spec()]
      const child = spawn(process.execPath, [cliPath, ...args], { stdio: 'ignore' })
      s3[when] = (request: FakeRequest) => {
        if (request.method !== 'PUT' || !key.test(request.key) || !request.body.includes(body))
          return undefined
        child.kill('SIGKILL')
        return 'drop'
      }
      expect((await once(child, 'exit'))[1], `${when} ${key}`).toBe('SIGKILL')
      s3[when] = () => undefined
    }
    const runStandalone = async (): Promise<void> => {
      const broker = await start({ ...standalone, data, port })
      await writer.progress()
      await broker.close()
    }
    await killAt('after', /metastore$/, 'expected')
    await runStandalone()
    const warnings: string[] = []
    const logger = {
      info: () => {},
      error: () => {},
      warn: (fields: object) => void warnings.push(JSON.stringify(fields)),
    }
    let hasStarted = false
    const empty = start({ node: 'empty', logger }).finally(() => {
      hasStarted = true
    })
    await until(() => warnings.some(text => text.includes('waiting for node')))
    await killAt('after', /\/000001-/)
    await killAt('after', /\/000000-/)
    await killAt('after', /\/checkpoint-/)
    await runStandalone()
    await killAt('before', /metastore$/, 'segments')
    const hint = expect.stringContaining('--storage')
    await expect(runStandalone()).rejects.toMatchObject({ ...foreign, hint })
    await expect(start({ data, storage: spec('other') })).rejects.toMatchObject(foreign)
    expect(hasStarted).toBe(false)
    await killAt('after', /metastore$/, 'segments')
    await (await empty).close()

    const moved = await start({ data, port })
    await writer.progress()
    await moved.close()
    const last = await start({ port })
    await transaction.send({ topic: 't', messages: [{ value: 'after' }] })
    await transaction.commit()
    await writer.progress()
    const written = await writer.stop()
    expect(await read(last)).toEqual(written)
    expect(await readAll(last)).toEqual(['before', 'after'])
  })
})
