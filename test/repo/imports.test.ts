// Each third-party package is imported in one folder, folders import only lower layers, and simulated code gets time,
// randomness and files only through ports (docs/internals/architecture.md, sections 2 and 7).

import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { codeOf, type Import, importsOf, packageOf, rootDirectory, sourceFiles } from './sources.ts'

const importers: Readonly<Record<string, RegExp>> = {
  ws: /^wire\/transport\/(socket\.node|server|peer-socket)\.ts$/,
  msgpackr: /^wire\//,
  lmdb: /^broker\/core\/state\/store\/lmdb-environment\.ts$/,
  'prom-client': /^broker\/metrics\//,
  pino: /^broker\/core\/host\/logger\.ts$/,
  jose: /^broker\/core\/security\/(jwt|jwks)\.ts$/,
  re2js: /^broker\/core\/state\/groups\/pattern\.ts$/,
  fzstd: /^wire\/kafka\/zstd\.ts$/,
  '@aws-sdk/credential-provider-node': /^broker\/core\/backends\/aws-sdk\.ts$/,
  aws4: /^(loglets\/s3\/signature|broker\/cli\/import\/msk-token)\.ts$/,
  '@bufbuild/protobuf': /^(broker\/core\/schemas\/worker\/|loglets\/etcd\/transaction\.ts$)/,
  croner: /^broker\/applications\/jobs\/repeat\.ts$/,
  'libpg-query': /^broker\/applications\/sql\/session\/postgres-parser\.ts$/,
  commander: /^broker\/cli\//,
}

/** Bundled into the console, so users do not install it. */
const bundled: Readonly<Record<string, RegExp>> = { uplot: /^broker\/console\/plot\.ts$/ }

/** Optional peers with an exact version, which only the SQL engine's process loads. */
const peers = ['@duckdb/node-api', '@duckdb/node-bindings']
const isPeer = ({ file, target }: Import): boolean =>
  (peers.includes(target) && file.startsWith('broker/applications/sql/duckdb/')) ||
  (target === 'react' && file.startsWith('client/react/'))

const projects = ['wire', 'loglets', 'client', 'broker'] as const
const imports = projects.flatMap(importsOf)

const isApplicationState = (file: string): boolean =>
  /^broker\/applications\/[^/]+\/state\//.test(file)

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>
  readonly optionalDependencies: Readonly<Record<string, string>>
  readonly peerDependencies: Readonly<Record<string, string>>
  readonly devDependencies: Readonly<Record<string, string>>
}

const manifest = JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as Manifest

describe('third-party packages', () => {
  const isBundled = ({ file, target }: Import): boolean => bundled[target]?.test(file) === true
  const foreign = imports.filter(
    each => !each.isOurs && !/^(node:|#)/.test(each.target) && !isBundled(each) && !isPeer(each),
  )

  it('are imported only by their designated files', () => {
    const wrong = foreign.filter(({ file, target }) => !importers[packageOf(target)]?.test(file))
    expect(wrong.map(({ file, target }) => `${file} imports ${target}`)).toEqual([])
  })

  it('are all used, and all have designated importers', () => {
    const used = new Set(foreign.map(({ target }) => packageOf(target)))
    expect([...used].sort()).toEqual(Object.keys(manifest.dependencies).sort())
    expect(Object.keys(importers).sort()).toEqual(Object.keys(manifest.dependencies).sort())
  })

  it('that are optional are required by one file', () => {
    const optional = Object.keys(manifest.optionalDependencies)
    const requiredBy = projects.flatMap(sourceFiles).flatMap(file => {
      const code = codeOf(file)
      return optional.filter(name => code.includes(`'${name}'`)).map(name => [name, file])
    })
    expect(requiredBy).toEqual([['@node-rs/crc32', 'wire/bytes/native-crc.ts']])
  })

  it('that SQL needs are peers of exactly the version that is tested', () => {
    for (const name of peers) {
      expect(manifest.peerDependencies[name]).toMatch(/^\d/)
      expect(manifest.peerDependencies[name]).toBe(manifest.devDependencies[name])
    }
  })

  it('are each explained in docs/internals/dependencies.md, which names no others', () => {
    const text = readFileSync(join(rootDirectory, 'docs/internals/dependencies.md'), 'utf8')
    const rows = [...text.matchAll(/^\| (`[^|]*) \|/gm)].flatMap(([, cell = '']) => {
      return [...cell.matchAll(/`([^`]+)`/g)].map(match => match[1] ?? '')
    })
    const { dependencies, devDependencies, optionalDependencies } = manifest
    const all = { ...dependencies, ...devDependencies, ...optionalDependencies }
    expect(rows.sort()).toEqual(Object.keys(all).sort())
  })
})

describe('folders', () => {
  const allowed: Readonly<Record<string, readonly string[]>> = {
    wire: [],
    loglets: ['wire'],
    client: ['wire'],
    broker: ['wire', 'loglets'],
    'broker/cli': ['wire', 'client', 'loglets', 'broker'],
    'broker/console': ['wire', 'client'],
  }

  function projectOf(file: string): string {
    const own = ['broker/cli', 'broker/console'].find(folder => file.startsWith(`${folder}/`))
    return own ?? file.split('/')[0] ?? ''
  }

  it('import only the ones below them', () => {
    const wrong = imports.filter(({ file, target, isOurs }) => {
      const from = projectOf(file)
      const to = projectOf(target)
      return isOurs && from !== to && !allowed[from]?.includes(to)
    })
    expect(wrong.map(({ file, target }) => `${file} imports ${target}`)).toEqual([])
  })

  const listing = (folder: string): readonly string[] =>
    readFileSync(join(rootDirectory, 'docs/internals/architecture.md'), 'utf8')
      .split(`Inside \`${folder}\``)[1]
      ?.split('```')[1]
      ?.match(/^[\w.*/-]+/gm)
      ?.map(name => `${folder}${name.replace('*.ts', '')}`) ?? []
  /** Each folder may import those before it in the architecture's listings. */
  const order = listing('broker/').flatMap(each => (each === 'broker/core/' ? listing(each) : each))
  const layerOf = (file: string): number =>
    order.findIndex(layer =>
      layer === 'broker/core/' ? `${dirname(file)}/` === layer : file.startsWith(layer),
    )

  it('of the broker import only those before them', () => {
    const inner = importsOf('broker').filter(
      ({ file, isOurs }) => isOurs && projectOf(file) === 'broker',
    )
    const wrong = inner.filter(
      ({ file, target }) => projectOf(target) === 'broker' && layerOf(target) > layerOf(file),
    )
    expect(wrong.map(({ file, target }) => `${file} imports ${target}`)).toEqual([])
    expect(inner.filter(({ file }) => layerOf(file) < 0).map(({ file }) => file)).toEqual([])
  })

  it('have no import cycle, type imports included', () => {
    const remaining = new Map<string, Set<string>>()
    for (const { file, target, isOurs } of imports) {
      const known = remaining.get(file) ?? new Set<string>()
      if (isOurs) known.add(target)
      remaining.set(file, known)
    }
    // A file is in no cycle if it imports no remaining file, or if no remaining file imports it.
    for (let before = -1; before !== remaining.size; ) {
      before = remaining.size
      const imported = new Set([...remaining.values()].flatMap(targets => [...targets]))
      for (const [file, targets] of remaining)
        if (!imported.has(file) || ![...targets].some(target => remaining.has(target)))
          remaining.delete(file)
    }
    expect([...remaining.keys()]).toEqual([])
  })

  it('keep the tests and the benchmarks apart, except for test/harness/', () => {
    const crossing = [
      ...importsOf('test').filter(
        ({ file, target }) => target.startsWith('bench/') && !file.startsWith('test/bench/'),
      ),
      ...importsOf('bench').filter(({ target }) => /^test\/(?!harness\/)/.test(target)),
    ]
    expect(crossing.map(({ file, target }) => `${file} imports ${target}`)).toEqual([])
  })

  it('keep the SDK free of the React hooks', () => {
    const isHook = (file: string): boolean => file.startsWith('client/react/')
    expect(imports.filter(({ file, target }) => isHook(target) && !isHook(file))).toEqual([])
  })

  it('keep the log free of topics, partitions and groups', () => {
    const words = /\b(topic|partition|consumerGroup)s?\b/i
    // The `kafka` loglet is stored in the topics of another system.
    const offenders = sourceFiles('loglets').filter(
      file => !file.startsWith('loglets/kafka/') && words.test(codeOf(file)),
    )
    expect(offenders).toEqual([])
  })

  it('keep the engine and the state free of the gateway', () => {
    const inner = imports.filter(({ file }) => /^broker\/core\/(engine|state)\//.test(file))
    const wrong = inner.filter(({ target }) => /^broker\/(gateway|metrics|cli)\//.test(target))
    expect(wrong).toEqual([])
  })

  it('reach the facade of the core only from start/', () => {
    const files = imports
      .filter(({ target }) => target === 'broker/broker.ts')
      .map(({ file }) => file)
    expect(files.filter(file => !file.startsWith('broker/start/'))).toEqual([])
  })

  /** The parts of applications that the CLI runs without a broker. */
  const isStandalone = (file: string): boolean =>
    /^broker\/applications\/(sql\/(session|duckdb)|verifiable\/tlog)\//.test(file)

  it('keep what the CLI shares with applications free of the state and the layers above it', () => {
    const outward = imports.filter(
      ({ file, target }) =>
        isStandalone(file) && projectOf(target) === 'broker' && !isStandalone(target),
    )
    expect(
      outward.filter(({ target }) => layerOf(target) >= order.indexOf('broker/core/state/')),
    ).toEqual([])
  })

  it('reach the applications only through their lists', () => {
    const inward = imports.filter(
      ({ file, target }) =>
        target.startsWith('broker/applications/') &&
        !file.startsWith('broker/applications/') &&
        !(projectOf(file) === 'broker/cli' && isStandalone(target)),
    )
    expect(new Set(inward.map(({ target }) => target))).toEqual(
      new Set(['broker/applications/index.ts', 'broker/applications/settings.ts']),
    )
  })

  it('keep the SDK and what it shares with browsers free of Node', () => {
    const wire =
      /^wire\/(?!bytes\/(native-crc|crc32c)\.ts|kafka\/codec\/|zookeeper\/|transport\/(\w+\.node|masking|binary-frame|server|frame-gate|peer-socket|process-tag)\.ts)/
    const shared = imports.filter(({ file }) => file.startsWith('client/') || wire.test(file))
    expect(shared.filter(({ target }) => target.startsWith('node:'))).toEqual([])
    const offenders = [
      ...sourceFiles('client'),
      ...sourceFiles('wire').filter(file => wire.test(file)),
      // `messaging.process.…` is a metric name, not Node's `process`.
    ].filter(file => /(?<!'messaging\.)\b(Buffer|process)\b\./.test(codeOf(file)))
    expect(offenders).toEqual([])
  })
})

describe('time, randomness and files', () => {
  const simulated = [
    ...sourceFiles('loglets'),
    ...sourceFiles('broker/core/engine'),
    ...sourceFiles('broker/core/state'),
    ...sourceFiles('broker/applications').filter(isApplicationState),
  ]
  const adapters = new Set([
    'loglets/ports/node-disk.ts',
    'loglets/ports/node-disk-space.ts',
    'loglets/ports/node-sync.ts',
    'loglets/ports/node-clock.ts',
    'loglets/ports/timers.ts',
    'loglets/ports/node-frames.ts',
    'loglets/ports/node-memory-limit.ts',
    'loglets/etcd/grpc.ts',
    'loglets/kafka/connection.ts',
    'loglets/kafka/sasl.ts',
    'loglets/ports/read-worker.ts',
    'loglets/s3/credentials.ts',
    'loglets/s3/http-client.ts',
    'loglets/s3/signature.ts',
    'loglets/s3/upload-thread.ts',
    'loglets/s3/upload-worker.ts',
    'broker/core/state/store/lmdb-environment.ts',
    'broker/core/state/store/lmdb-file.ts',
    'broker/core/state/store/lmdb-store.ts',
    'broker/core/state/store/file-preallocator.ts',
    'broker/core/state/checkpoints/content-hash.ts',
  ])
  const inside = simulated.filter(file => !adapters.has(file))

  it('come into the simulated part only through its ports', () => {
    const globals =
      /\bnew Date\b|\bDate\.|\bMath\.random\b|\bset(Timeout|Interval|Immediate)\(|\bperformance\.|\bprocess\./
    expect(inside.filter(file => globals.test(codeOf(file)))).toEqual([])
    const modules = /^node:(fs|timers|crypto|net|http|os|child_process|worker_threads)/
    const wrong = imports.filter(
      ({ file, target }) => inside.includes(file) && modules.test(target),
    )
    expect(wrong).toEqual([])
  })

  it('have adapters that exist', () => {
    expect([...adapters].filter(file => !simulated.includes(file))).toEqual([])
  })
})
