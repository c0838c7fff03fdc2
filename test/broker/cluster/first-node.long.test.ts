// A standalone broker becomes the first node of a cluster. The log is preserved, and never has a second owner.
// import-local.long.test.ts covers the re-replication of local segments.

import { cp, readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { DirectoryOrigin } from '../../../broker/core/host/directory-origin.ts'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { decodeChain, LogElsewhereError } from '../../../loglets/chain.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { SharedBackend } from './shared-backend.ts'

const log = 'shared://engine/log'
let nodes: ThreeNodes
let engines: SharedBackend['engines']

beforeEach(async () => {
  nodes = await ThreeNodes.prepare()
  ;({ engines } = new SharedBackend())
})

afterEach(() => nodes.close())

/** Runs a standalone broker on the directory of `n1` for the duration of `use`. */
async function runStandalone<T>(
  use: (client: Client, broker: RunningBroker) => Promise<T>,
  options: StartBrokerOptions = {},
): Promise<T> {
  const broker = await startBroker({
    data: nodes.data('n1'),
    engines,
    loglet: log,
    port: 0,
    ...options,
  })
  try {
    const client = await connect(broker.url)
    try {
      return await use(client, broker)
    } finally {
      await client.close()
    }
  } finally {
    await broker.close()
  }
}

/** Starts the importing node first, as docs/operate/cluster.md says, so that the others do not create a new log. */
async function startCluster(): Promise<void> {
  const warn = vi.fn()
  const logger = { info: () => {}, error: () => {}, warn }
  const first = nodes.start('n1', { engines, logger })
  const isWaiting = (): boolean =>
    warn.mock.calls.some(([, message]) => message === 'waiting to import the log into the cluster')
  await Promise.race([first, until(isWaiting)])
  await Promise.all([first, nodes.start('n2', { engines }), nodes.start('n3', { engines })])
}

const send = (client: Client, ...values: readonly string[]): Promise<unknown> => {
  const producer = client.producer()
  return Promise.all(values.map(value => producer.send('t', { value })))
}

async function readAll(client: Client): Promise<readonly unknown[]> {
  const values: unknown[] = []
  for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
    values.push(value)
  return values
}

/** The files of a directory with their content; sockets and the files of the state store are left out. */
async function contentOf(directory: string): Promise<ReadonlyMap<string, string>> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true })
  const files = entries.filter(entry => entry.isFile() && !/lock|LOCK|\.mdb/.test(entry.name))
  return new Map(
    await Promise.all(
      files.map(async ({ parentPath, name }) => {
        const path = join(parentPath, name)
        return [path, await readFile(path, 'base64')] as const
      }),
    ),
  )
}

describe('a standalone broker that becomes a cluster node', () => {
  it('imports its records, groups and keys into the cluster', async () => {
    const token = await runStandalone(async client => {
      await send(client, 'a', 'b')
      const consumer = client.consumer({ groupId: 'g', topics: 't', autoOffsetReset: 'earliest' })
      for await (const { value } of consumer) if (value === 'b') break
      await consumer.close()
      return client.admin().createToken({ principal: 'User:a' })
    })
    await startCluster()
    await nodes.withClient(async client => {
      await send(client, 'c')
      expect(await readAll(client)).toEqual(['a', 'b', 'c'])
      const admin = client.admin()
      expect((await admin.listTokens()).map(({ tokenId }) => tokenId)).toEqual([token.tokenId])
      expect((await admin.fetchOffsets('g')).offsets).toMatchObject([{ topic: 't', offset: 1 }])
      await admin.switchLog('native')
      await send(client, 'd')
    })
    await nodes.stop('n1')
    await nodes.withClient(async client =>
      expect(await readAll(client)).toEqual(['a', 'b', 'c', 'd']),
    )
  })

  it('still accepts the tokens that it issued', async () => {
    const secured = { authentication: 'required', insecurePublic: true, engines } as const
    const data = nodes.data('n1')
    const broker = await startBroker({ ...secured, data, loglet: log, port: 0 })
    const token = (await readFile(join(data, 'admin.token'), 'utf8')).trim()
    const administrator = await connect(broker.url, { token })
    const grants = [
      { resource: 'topic', pattern: 'literal', name: 't', operations: ['read', 'create'] },
    ] as const
    const minted = await administrator.admin().mintToken({ grants })
    await administrator.close()
    await broker.close()
    await nodes.start('n1', { ...secured, peers: nodes.peersOf('n1') })
    const page = await connect(nodes.running.get('n1')?.url as string, { token: minted.token })
    await page.admin().createTopic('t')
    await page.close()
  })

  it('cannot run standalone afterwards, on its directory or on a copy of it', async () => {
    await runStandalone(client => send(client, 'a'))
    const copy = join(nodes.root, 'copy')
    await cp(nodes.data('n1'), copy, { recursive: true })
    // Simulates a block-level snapshot, which is indistinguishable from the original.
    new DirectoryOrigin(copy).claim(false)
    await startCluster()
    await nodes.withClient(client => send(client, 'b'))
    await nodes.stop('n1')
    const opened = vi.fn()
    const rejection = {
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringContaining('cluster logloom'),
    }
    await expect(runStandalone(opened)).rejects.toMatchObject(rejection)
    // What an old version sees, which checks only the metastore; the same applies if cluster.json was restored.
    const metaStore = new FileMetaStore({ disk: nodeDisk(nodes.data('n1')), dir: 'metastore' })
    const { value } = await metaStore.read()
    expect(() => decodeChain(value as Uint8Array)).toThrow(LogElsewhereError)
    await expect(runStandalone(opened, { data: copy })).rejects.toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringContaining('was continued by another process'),
    })
    expect(opened).not.toHaveBeenCalled()
    await nodes.withClient(async client => expect(await readAll(client)).toEqual(['a', 'b']))
  })

  it('stops at its next write if it is still running on a copy', async () => {
    await runStandalone(client => send(client, 'a'))
    const copy = join(nodes.root, 'copy')
    await cp(nodes.data('n1'), copy, { recursive: true })
    // Simulates a block-level snapshot, which is indistinguishable from the original.
    new DirectoryOrigin(copy).claim(false)
    const onFatal = vi.fn()
    await runStandalone(
      async client => {
        await startCluster()
        void send(client, 'lost').catch(() => {})
        await until(() => onFatal.mock.calls.length > 0)
        expect(onFatal.mock.calls[0]).toMatchObject([{ code: 'DATA_DIR_FOREIGN' }])
      },
      { data: copy, onFatal },
    )
    await nodes.withClient(async client => expect(await readAll(client)).toEqual(['a']))
  })

  it('is left unchanged if other nodes could not reach all of its log', async () => {
    await runStandalone(client => send(client, 'near'), { loglet: 'striped:2:file' })
    await runStandalone(async client => {
      await client.admin().switchLog(log)
      await send(client, 'far')
    })
    const before = await contentOf(nodes.data('n1'))
    const withoutLogServer = { engines, roles: ['broker'], metastore: log }
    await expect(nodes.start('n1', withoutLogServer)).rejects.toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringMatching(/1 segment \(0\) on striped:2:file\. Nothing was changed/),
      hint: expect.stringContaining('logloom log move all'),
    })
    expect(await contentOf(nodes.data('n1'))).toEqual(before)
    await runStandalone(client => client.admin().moveSegment(0, log))
    await startCluster()
    await nodes.withClient(async client => expect(await readAll(client)).toEqual(['near', 'far']))
  })

  it.for([
    [{ join: true }, 'DATA_DIR_FOREIGN', 'cannot be merged'],
    [{ loglet: 'file' }, 'INVALID_SPEC', 'one node only'],
  ] as const)('is left unchanged by the setting %o', async ([setting, code, text]) => {
    await runStandalone(client => send(client, 'a'), { loglet: 'file' })
    const before = await contentOf(nodes.data('n1'))
    await expect(
      nodes.start('n1', { peers: nodes.peersOf('n1', 'n2'), ...setting }),
    ).rejects.toMatchObject({ code, message: expect.stringContaining(text) })
    expect(await contentOf(nodes.data('n1'))).toEqual(before)
  })

  it('serves its local segments to the other nodes, and remains the maintenance leader', async () => {
    await runStandalone(client => send(client, 'a'), { loglet: 'striped:2:file' })
    await startCluster()
    const { broker } = nodes.running.get('n1') as RunningBroker
    // The standalone broker's session has ended, so it is no longer the maintenance leader.
    expect(broker.isLeader).toBe(true)
    const client = await nodes.connect('n3')
    expect(await readAll(client)).toEqual(['a'])
    await client.close()
  })

  it('is left unchanged if the cluster already has another log, and can join the next', async () => {
    await runStandalone(client => send(client, 'a'), { loglet: 'file' })
    const before = await contentOf(nodes.data('n1'))
    await Promise.all([nodes.start('n2'), nodes.start('n3')])
    await expect(nodes.start('n1', { engines })).rejects.toMatchObject({
      code: 'DATA_DIR_FOREIGN',
      message: expect.stringContaining('already has a log'),
    })
    expect(await contentOf(nodes.data('n1'))).toEqual(before)
    await runStandalone(async client => expect(await readAll(client)).toEqual(['a']))
    await nodes.stopAll()
    for (const node of ['n2', 'n3'] as const) await rm(nodes.data(node), { recursive: true })
    await nodes.startAll(node => ({ join: node !== 'n1' }))
    await nodes.withClient(async client => expect(await readAll(client)).toEqual(['a']))
  })
})
