// Bundles compiled modules for Node, which takes longer to find, read and link hundreds of files than to run them.
//
// Guarantees: each module is in exactly one chunk, so the entry points share classes and state. Functions and classes
// keep their names, `import.meta.url` stays that of the original module, and dependencies stay outside.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, relative, sep } from 'node:path'
import { build } from 'rolldown'

/**
 * Node loads these faster with `require`. An `import` scans CommonJS text for the names of exports, and reads each
 * property of a built-in module, which for `node:http` loads all of `fetch`.
 */
const requiredPackages = ['commander', 'lmdb', 'node:http', 'prom-client', 'ws']
/** Modules import only functions from these. The bundle loads the package at the first call. */
const deferredPackages = ['pino']
/** Scripts run these commands of the CLI many times, and they need only a few small modules of the broker. */
const frequentCommands = /^(?:produce\/|consume\/|table\/|job\/|admin\/topic-)/
/** Each `require` is in its own CommonJS file, where bundlers and file tracers find it if a chunk needs it. */
const loaderFileOf = name => `./require-${name.replace(':', '-')}.cjs`

/**
 * @param {object} options
 * @param {string} options.root the directory of the package, to which the paths of modules are relative
 * @param {string} options.dir the output directory, which is emptied
 * @param {Record<string, string>} options.entryPoints the module for each output name
 * @param {Record<string, string>} options.programs the entry points that must load few chunks
 * @param {string} [options.preamble] code at the start of each entry point but the CLI, which its launcher loads
 */
export async function bundleForNode({ root, dir, entryPoints, programs, preamble = '' }) {
  const packages = new Set()
  const { output } = await build({
    cwd: root,
    input: entryPoints,
    platform: 'node',
    tsconfig: false,
    resolve: { conditionNames: ['node', 'import'] },
    external: id => id.endsWith('.cjs') || !(/^[.#\0]/.test(id) || isAbsolute(id)),
    makeAbsoluteExternalsRelative: false,
    preserveEntrySignatures: 'allow-extension',
    plugins: [
      {
        name: 'rewrite',
        load: path => rewriteModule(path, dir, packages),
        generateBundle(_options, chunks) {
          emitEntryPoints(this, chunks, preamble)
        },
      },
    ],
    checks: { moduleLevelDirective: false, pluginTimings: false, ineffectiveDynamicImport: false },
    write: false,
    output: {
      dir,
      keepNames: true,
      // Its unused import of `createRequire` would collide with the banner of an application's ESM bundle.
      polyfillRequire: false,
      comments: false,
      minify: {
        compress: false,
        mangle: false,
        codegen: { removeWhitespace: false, asciiOnly: true },
      },
      minifyInternalExports: false,
      sourcemap: true,
      sourcemapExcludeSources: true,
      entryFileNames: '[name]-[hash].js',
      codeSplitting: {
        groups: [{ name: createChunkNamer(root, programs) }],
        includeDependenciesRecursively: false,
      },
    },
  })
  rmSync(dir, { recursive: true, force: true })
  mkdirSync(dir, { recursive: true })
  for (const { fileName, code, source } of output)
    writeFileSync(join(dir, fileName), code ?? source)
  for (const name of packages) {
    writeFileSync(join(dir, loaderFileOf(name)), `module.exports = () => require('${name}')\n`)
  }
}

/** An entry chunk also exports internals to other chunks, so a small file selects the public names. */
function emitEntryPoints(context, chunks, preamble) {
  for (const { name, fileName, facadeModuleId, isEntry } of Object.values(chunks)) {
    if (!isEntry) continue
    const { exports, code } = context.getModuleInfo(facadeModuleId)
    const directive = /^'use client';\n/m.exec(code)?.[0] ?? ''
    const source = `${directive}${name === 'cli' ? '' : preamble}export { ${exports.join(', ')} } from './${fileName}'\n`
    context.emitFile({ type: 'asset', fileName: `${name}.js`, source })
  }
}

/** Keeps the line numbers, for the source maps. Adds the packages that need a loader to `packages`. */
function rewriteModule(path, dir, packages) {
  if (!isAbsolute(path)) return undefined
  const url = `new URL('${relative(dir, path).replaceAll(sep, '/')}', import.meta.url).href`
  return readFileSync(path, 'utf8')
    .replaceAll('import.meta.url', url)
    .replace(/^import (.+) from '([^.].*)';$/gm, (statement, clause, name, at) => {
      const isDeferred = deferredPackages.includes(name)
      if (!isDeferred && !requiredPackages.includes(name)) return statement
      packages.add(name)
      const load = `requireAt${at}()`
      const deferred = `new Proxy({}, { get: (_, key) => (...args) => ${load}[key](...args) })`
      const value = isDeferred ? deferred : load
      const pattern = clause.replace('* as ', '').replaceAll(' as ', ': ')
      return `import requireAt${at} from '${loaderFileOf(name)}'; const ${pattern} = ${value};`
    })
}

/**
 * Puts modules into one chunk if the same programs load them; by default, each `import()` would split them further.
 * The broker's own modules get a chunk per folder, which stack traces then name. Those that a client command uses too
 * have chunks of their own, so that the command does not load the broker. Chunks cannot form a cycle: what loads a
 * module also loads its imports, and folders import only lower layers.
 */
function createChunkNamer(root, programs) {
  let loaded
  let shared
  return (id, context) => {
    loaded ??= Object.entries(programs).map(([name, path]) => ({
      name,
      ids: staticImportsOf(join(root, path), context),
    }))
    const names = loaded.flatMap(({ name, ids }) => (ids.has(id) ? [name] : [])).join('-')
    if (names !== 'broker') return names || undefined
    shared ??= findSharedModules(root, programs, context)
    const [, project, folder] = relative(root, id).split(sep)
    // The SDK loads some of wire/ on demand, and must not get the tools' modules with it.
    if (shared.get(id) === 'shared' || (shared.has(id) && project !== 'wire')) return shared.get(id)
    return project === 'broker' ? basename(folder, '.js') : project
  }
}

/**
 * The chunk for each module that an `import()` of the CLI loads, unless that needs the broker's state machine. There are
 * only two, because each chunk delays the start of a broker.
 */
function findSharedModules(root, programs, context) {
  const cli = join(root, programs.cli)
  const core = join(root, 'dist/broker/core/state/state-machine.js')
  const commands = new Map([[cli, staticImportsOf(cli, context)]])
  for (const ids of commands.values()) {
    const ownIds = [...ids].filter(id => id.startsWith(dirname(cli)))
    for (const id of ownIds.flatMap(each => context.getModuleInfo(each).dynamicallyImportedIds)) {
      const imports = commands.get(id) ?? staticImportsOf(id, context)
      if (!imports.has(core)) commands.set(id, imports)
    }
  }
  const chunks = new Map()
  for (const [command, ids] of commands) {
    const isFrequent = frequentCommands.test(relative(dirname(cli), command).replaceAll(sep, '/'))
    for (const id of ids) {
      if (isFrequent || !chunks.has(id)) chunks.set(id, isFrequent ? 'shared' : 'shared-tools')
    }
  }
  return chunks
}

/** The module, and all that loading it loads. */
function staticImportsOf(id, context) {
  const ids = new Set([id])
  for (const each of ids) {
    for (const imported of context.getModuleInfo(each)?.importedIds ?? []) ids.add(imported)
  }
  return ids
}
