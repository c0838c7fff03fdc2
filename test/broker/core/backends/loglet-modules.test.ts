// `logletModules`: how modules are found, checked and closed, and what happens without one that the log needs.

import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { verifyOffline } from '../../../../broker/cli/admin/verify-offline.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { LogletError, LogletLostError, LogletSealedError } from '../../../../loglets/index.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { FileMetaStore } from '../../../../loglets/metastore/file.ts'
import { nodeDisk } from '../../../../loglets/ports/node-disk.ts'
import { rootDirectory } from '../../../repo/sources.ts'
import { ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { read, startBucket, write } from '../../../support/broker/start/bucket.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

/** A storage backend whose data lives as long as the module. */
const factory = (kind = 'remote'): string => `(store => ({ logger }) => {
  const open = () => (store ??= new globalThis.MemoryLogletProvider())
  return {
    kind: '${kind}', scope: 'cluster', volatile: false, addressed: true, validate() {},
    create: (id, params) => open().create(id, params),
    open: (id, params) => open().open(id, params),
    remove: id => open().remove(id),
    close: () => logger.info({}, 'provider closed'),
  }
})()`
const spec = 'remote://host/log'
const missing = (text: string): object => ({
  code: 'INVALID_SPEC',
  message: expect.stringContaining(`not loaded: "remote" for ${text}`),
  hint: expect.stringContaining('logletModules'),
})

let root: string
let data: string
let logletModules: string[]
let logged: string[]
beforeEach(() => {
  vi.stubGlobal('MemoryLogletProvider', MemoryLogletProvider)
  onTestFinished(() => void vi.unstubAllGlobals())
  root = temporaryDirectory()
  data = join(root, 'data')
  logletModules = [save('remote.mjs', `export default ${factory()}`)]
  logged = []
})

function save(name: string, text: string): string {
  const path = join(root, name)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  return path
}

const record = (fields: object, text: string): void =>
  void logged.push(text, JSON.stringify(fields))
const logger = { info: record, warn: record, error: record }
const metaStore = (): FileMetaStore => new FileMetaStore({ disk: nodeDisk(data), dir: 'metastore' })

async function start(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const running = await startBroker({ data, port: 0, logger, ...options })
  onTestFinished(() => running.close())
  return running
}

describe('a module', () => {
  it.each([
    [undefined, 'was not found from'],
    ["throw new Error('broken')", 'failed to load: Error: broken'],
    ['export default {}', 'has no function as its default export'],
    ["export default async () => { throw 'no key' }", 'failed to create its provider: no key'],
    ['export default () => {}', 'returned no provider'],
    ["export default () => ({ kind: 'A' })", 'whose kind, A, is not'],
    ["export default () => ({ kind: 'a' })", 'whose scope, undefined, is not'],
    ["export default () => ({ kind: 'a', scope: 'node' })", 'whose volatile'],
    [
      "export default () => ({ kind: 'a', scope: 'node', volatile: true, open() {} })",
      'without validate, create, remove',
    ],
    [`export default ${factory('s3')}`, 'provides the kind "s3", as Logloom does'],
    [`export default ${factory()}`, 'remote.mjs does'],
  ])('that is invalid fails the start before it creates anything (%#)', async (text, problem) => {
    const path = text === undefined ? './bad.mjs' : save('bad.mjs', text)
    await expect(start({ logletModules: [...logletModules, path] })).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringMatching(`bad.mjs .*${problem}`),
    })
    expect(logged).toContain('provider closed')
    expect(existsSync(data)).toBe(false)
  })

  it('is found from the working directory, by path or package name', async () => {
    save('node_modules/esm/package.json', '{ "exports": { "import": "./index.mjs" } }')
    save('node_modules/esm/index.mjs', `export default ${factory('esm')}`)
    save('node_modules/@a/cjs/index.js', `exports.default = ${factory('cjs')}`)
    save('logloom.json', '{ "logletModules": ["./remote.mjs", "esm", "@a/cjs"] }')
    const args = [
      join(rootDirectory, 'broker/cli/logloom.cjs'),
      'start',
      '--port',
      '0',
      '--loglet',
      'unknown',
    ]
    await expect(promisify(execFile)(process.execPath, args, { cwd: root })).rejects.toThrow(
      'cjs://…, esm://…, etcd://…, kafka://…, remote://…',
    )
  })

  it('may throw the errors of another copy of the package', () => {
    const error = Object.assign(new Error('sealed'), { code: 'LOGLET_SEALED', outcome: 'refused' })
    const types = [LogletError, LogletSealedError, LogletLostError]
    expect(types.map(type => error instanceof type)).toEqual([true, true, false])
    error.code = 'OTHER'
    expect(error).not.toBeInstanceOf(LogletError)
  })

  it('does not stop a shutdown by failing to close', async () => {
    const text = `export default c => ({ ...${factory('other')}(c), close() { throw 'busy' } })`
    await (await start({ logletModules: [save('other.mjs', text), ...logletModules] })).close()
    expect(logged.join()).toMatch(/cannot close.*busy.*provider closed.*has stopped/)
  })

  it('gets no spec with a secret', async () => {
    const rejected = { code: 'INVALID_SPEC', message: expect.not.stringContaining('hunter') }
    const { broker } = await start({ logletModules })
    for (const secret of [
      'remote://ann:a/hunter@host',
      'striped:2:remote://host?a=b&password=hunter',
    ]) {
      await expect(start({ logletModules, loglet: secret })).rejects.toMatchObject(rejected)
      await expect(start({ logletModules, tierTo: secret })).rejects.toMatchObject(rejected)
      await expect(broker.switchLog(secret)).rejects.toMatchObject(rejected)
      await expect(broker.moveSegment(0, secret)).rejects.toMatchObject(rejected)
    }
    await broker.switchLog('remote://ann@host:1/log?password-file=a@b')
  })
})

describe('without a provider', () => {
  it('a start and an offline check name the sealed segment that needs it', async () => {
    const first = await start({ logletModules })
    await first.broker.switchLog(`striped:2:${spec}`)
    await write(first, 'kept')
    await first.broker.switchLog('file')
    await first.close()
    const before = await metaStore().read()
    await expect(start()).rejects.toMatchObject(missing(`segment 1 (striped:2:${spec})`))
    await expect(verifyOffline(data)).rejects.toThrow('segment 1 is on striped:2:remote')
    expect(await verifyOffline(data, undefined, undefined, logletModules.join())).toMatchObject({
      ok: true,
    })
    expect(await metaStore().read()).toEqual(before)
    expect(await read(await start({ logletModules }))).toEqual(['kept'])
  })

  it('a start rejects it as tierTo, and only warns of an orphan', async () => {
    await (await start()).close()
    await expect(start({ tierTo: spec })).rejects.toThrow(/tierTo.*"remote:\/\/".*logletModules/)
    await metaStore().notes.put({ id: '000001-abcdef', spec })
    await (await start()).close()
    expect(logged.join()).toMatch(/unused loglets remain.*remote:/)
    expect(await metaStore().notes.list()).toHaveLength(1)
    await (await start({ logletModules })).close()
    expect(await metaStore().notes.list()).toEqual([])
  })

  it('a broker on a bucket fences no other, and a read-only one fails too', async () => {
    const { spec: storage } = await startBucket()
    const writer = await start({ storage, logletModules })
    await writer.broker.switchLog(spec)
    await expect(start({ storage, data: join(root, 'other') })).rejects.toMatchObject(
      missing('segment'),
    )
    await write(writer, 'kept')
    const reader = { storage, data: join(root, 'reader'), readOnly: true }
    await expect(start(reader)).rejects.toMatchObject(missing('segment'))
    expect(await read(await start({ ...reader, logletModules }))).toEqual(['kept'])
  })

  it('a standalone log is not imported into a cluster', async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await (await start({ logletModules, loglet: spec })).close()
    await expect(nodes.start('n1', { data, peers: nodes.peersOf('n1') })).rejects.toMatchObject(
      missing('segment 0'),
    )
    expect((await start({ logletModules })).loglet).toBe(spec)
  })

  it('a node prevents a switch, reports one that it has missed, and recovers', async () => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll(node => (node === 'n3' ? { logger } : { logletModules }))
    const [n1, n3] = [nodes.running.get('n1'), nodes.running.get('n3')] as [
      RunningBroker,
      RunningBroker,
    ]
    await write(n3, 'before')
    await expect(n1.broker.switchLog(spec)).rejects.toThrow(
      /nothing was changed.*n3: .*logletModules/,
    )

    // Skips the check, as if the node were unreachable during it.
    const { log } = n1.broker['engine'].options
    const { opened } = await log.reconfigure(
      log.chain.segments.at(-1)?.index ?? 0,
      spec,
      'operator',
    )
    await write(n1, 'during')
    await until(() => /logletModules.*not loaded/.test(JSON.stringify(n3.broker.health())))
    expect(n3.broker.isReady).toBe(false)
    expect(logged.join()).toContain('not loaded')

    await n1.broker.switchLog('native')
    await n1.broker.moveSegment(opened.index, 'native')
    await until(() => n3.broker.isReady)
    expect(await read(n3)).toEqual(['before', 'during'])

    await nodes.stop('n3')
    await n1.broker.switchLog(spec)
    await expect(nodes.start('n3')).rejects.toMatchObject(missing('segment'))
  })
})
