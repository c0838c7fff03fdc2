// Packs `logloom-client`, which is `logloom/client` and `logloom/react` without the broker:
// `npm run pack:client -- [DIRECTORY]` writes the tarball there, by default to the root. Requires a build.
//
// The package has the built files that the SDK's entry points reach, unbundled so that applications can tree-shake
// them, and their bundle for Node. It has no native code and no install scripts, also in its dependencies. That is why
// it contains a copy of msgpackr's JavaScript: as a dependency, msgpackr would install its optional native addon, which
// the SDK never loads.

import { execSync } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, relative, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleForNode } from './node-bundler.mjs'

const root = fileURLToPath(new URL('../', import.meta.url))
const logloom = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const bundle = 'dist/bundle'
const { './client': client, './react': react } = JSON.parse(
  JSON.stringify(logloom.exports).replaceAll('dist/broker/bundle', bundle),
)
const { types, default: entryPoint } = client
const entryPoints = {
  '.': { ...client, require: { ...client.require, bun: entryPoint }, bun: entryPoint },
  './react': react,
}
const peers = {
  '@node-rs/crc32': logloom.optionalDependencies['@node-rs/crc32'],
  '@opentelemetry/api': logloom.peerDependencies['@opentelemetry/api'],
  react: logloom.peerDependencies.react,
}
const msgpackrCopy = 'dist/msgpackr'
const specifiers = /(?:^(?:import|export|\})[^'"\n]*\bfrom |^import |\bimport\()['"]([^'"]+)['"]/gm

const destination = resolve(process.env.INIT_CWD ?? '.', process.argv[2] ?? root)
const staging = realpathSync(mkdtempSync(join(tmpdir(), 'logloom-client-')))
try {
  const packages = copyModules()
  copyMsgpackr()
  const isSdk = path => /^(commonjs|(client|react|sdk)\.(cjs|d\.cts))$/.test(basename(path))
  cpSync(join(root, 'dist/commonjs'), join(staging, 'dist/commonjs'), {
    recursive: true,
    filter: isSdk,
  })
  cpSync(join(root, 'LICENSE'), join(staging, 'LICENSE'))
  cpSync(join(root, 'client/package/README.md'), join(staging, 'README.md'))
  write('package.json', `${JSON.stringify(manifest(packages), undefined, 2)}\n`)
  await bundleForNode({
    root: staging,
    dir: join(staging, bundle),
    entryPoints: { client: entryPoint, react: react.default },
    programs: { client: entryPoint },
  })
  mkdirSync(destination, { recursive: true })
  // On Windows, only a shell can run npm. A variable passes the path without quoting.
  const env = { ...process.env, npm_config_pack_destination: destination }
  execSync('npm pack --loglevel=warn', { cwd: staging, env, stdio: 'inherit' })
} finally {
  rmSync(staging, { recursive: true, force: true })
}

/** Copies the modules and declarations that the entry points reach. @returns the dependencies that they import */
function copyModules() {
  const files = new Set(
    Object.values(entryPoints)
      .flatMap(entry => [entry.types, entry.default])
      .map(path => join(path)),
  )
  const packages = new Set()
  for (const file of files) {
    const code = readFileSync(join(root, file), 'utf8')
    for (const [, specifier] of code.matchAll(specifiers)) {
      if (/^[.#]/.test(specifier)) {
        for (const target of resolveImport(file, specifier)) files.add(target)
      } else if (!specifier.startsWith('node:') && specifier !== 'msgpackr/pack') {
        packages.add(specifier)
      }
    }
    const msgpackr = relative(dirname(file), `${msgpackrCopy}/pack.js`).replaceAll(sep, '/')
    write(file, code.replace("from 'msgpackr/pack'", `from '${msgpackr}'`))
  }
  return [...packages].filter(name => !(name in peers)).sort((a, b) => (a < b ? -1 : 1))
}

/** The files that an import of our own code can refer to, under any condition. */
function resolveImport(file, specifier) {
  const targets = specifier.startsWith('#')
    ? Object.values(logloom.imports[specifier]).map(target => join(target))
    : [join(dirname(file), specifier)]
  if (!file.endsWith('.d.ts')) return targets
  // TypeScript does not use the `module` condition.
  return targets
    .filter(target => !target.endsWith('.bundled.js'))
    .map(target => target.replace(/\.[jt]s$/, '.d.ts'))
}

function copyMsgpackr() {
  const source = join(root, 'node_modules/msgpackr')
  for (const name of ['pack.js', 'unpack.js', 'LICENSE']) {
    cpSync(join(source, name), join(staging, msgpackrCopy, name))
  }
}

function installedVersion(name) {
  return JSON.parse(readFileSync(join(root, 'node_modules', name, 'package.json'), 'utf8')).version
}

function manifest(packages) {
  const unknown = packages.filter(name => logloom.dependencies[name] === undefined)
  if (unknown.length > 0)
    throw new Error(`the SDK imports ${unknown.join()}, which is no dependency`)
  return {
    name: 'logloom-client',
    version: logloom.version,
    description: 'The SDK of the Logloom streaming broker, for Node, Bun and browsers.',
    license: logloom.license,
    type: 'module',
    engines: logloom.engines,
    sideEffects: false,
    imports: logloom.imports,
    exports: { ...entryPoints, './package.json': './package.json' },
    // For TypeScript's `node10` resolution, which ignores `exports`.
    types,
    typesVersions: { '*': { react: logloom.typesVersions['*'].react } },
    dependencies: Object.fromEntries(packages.map(name => [name, logloom.dependencies[name]])),
    peerDependencies: peers,
    peerDependenciesMeta: Object.fromEntries(
      Object.keys(peers).map(name => [name, { optional: true }]),
    ),
    // For audits: package managers do not see the copies.
    inlinedDependencies: { msgpackr: installedVersion('msgpackr'), ws: installedVersion('ws') },
  }
}

function write(file, text) {
  mkdirSync(dirname(join(staging, file)), { recursive: true })
  writeFileSync(join(staging, file), text)
}
