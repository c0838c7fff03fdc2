// Commands start quickly because they load only what they need. These tests follow the static imports of the build.

import { globSync, readFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { buildProgram } from '../../../broker/cli/program.ts'
import { packageOf, rootDirectory } from '../../repo/sources.ts'

const builtCli = join(rootDirectory, 'dist/broker/cli')
const { imports } = JSON.parse(readFileSync(join(rootDirectory, 'package.json'), 'utf8')) as {
  readonly imports: Readonly<Record<string, { readonly default: string }>>
}
const staticImport = /^\s*(?:import|export)\s+(?:[\w*$\s{},]+\sfrom\s+)?['"]([^'"]+)['"]/gm

/** The files and packages that a built module imports, transitively. */
function loadedBy(entry: string, seen = new Set<string>()): ReadonlySet<string> {
  if (seen.has(entry)) return seen
  seen.add(entry)
  for (const [, target = ''] of readFileSync(entry, 'utf8').matchAll(staticImport)) {
    const subpath = imports[target]
    if (subpath !== undefined) loadedBy(join(rootDirectory, subpath.default), seen)
    else if (target.startsWith('.')) loadedBy(resolve(dirname(entry), target), seen)
    else seen.add(target)
  }
  return seen
}

function packagesOf(loaded: ReadonlySet<string>): readonly string[] {
  const names = [...loaded].filter(name => !/^(\/|node:)/.test(name))
  return [...new Set(names.map(packageOf))].sort()
}

describe('loading', () => {
  it('the entry point imports only commander', () => {
    const loaded = loadedBy(join(builtCli, 'main.js'))
    expect(packagesOf(loaded)).toEqual(['commander'])
  })

  it.each(['produce/produce', 'consume/consume', 'admin/health', 'base/broker-client'])(
    '%s needs no broker and no storage',
    name => {
      const loaded = loadedBy(join(builtCli, `${name}.js`))
      const allowed = ['commander', 'msgpackr', 'ws']
      expect(packagesOf(loaded).filter(each => !allowed.includes(each))).toEqual([])
      const files = [...loaded].filter(each => each.startsWith('/'))
      const own = /\/dist\/(wire\/|client\/|broker\/cli\/|broker\/core\/batches\/json-record\.js$)/
      // The file readers that `produce` shares with `sql` use its errors.
      const foreign = files.filter(
        file => !own.test(file) && !file.endsWith('/sql/session/errors.js'),
      )
      expect(foreign).toEqual([])
    },
  )

  it('the SQL engine needs no WebSocket library', () => {
    expect(packagesOf(loadedBy(join(builtCli, '../applications/sql/duckdb/main.js')))).toEqual([
      'fzstd',
    ])
  })

  it('detects the packages that the broker imports', () => {
    const loaded = loadedBy(join(builtCli, 'start/start.js'))
    expect(packagesOf(loaded)).toContain('pino')
  })
})

describe('the bundle', () => {
  const bundle = join(rootDirectory, 'dist/broker/bundle')
  const chunks = globSync(join(bundle, '*.js.map')).map(map => map.slice(0, -'.map'.length))
  const modulesIn = (chunk: string): readonly string[] => {
    const { sources } = JSON.parse(readFileSync(`${chunk}.map`, 'utf8')) as { sources: string[] }
    return sources.map(source => join('broker/bundle', source))
  }
  const chunksLoadedBy = (chunk: string): readonly string[] =>
    [...loadedBy(chunk)].filter(each => chunks.includes(each)).map(each => basename(each))
  const commands = chunks.flatMap(chunk => {
    const own = modulesIn(chunk).filter(path => path.startsWith('broker/cli/'))
    return own.length === 0 ? [] : [{ own, loaded: chunksLoadedBy(chunk) }]
  })
  const modulesThatLoad = (name: RegExp): readonly string[] =>
    commands.flatMap(({ own, loaded }) => (loaded.some(each => name.test(each)) ? own : []))

  it('loads the broker only for `start`', () => {
    const modules = modulesThatLoad(/^(?:core|loglets|applications|service|gateway)-/)
    expect(modules).toContain('broker/cli/start/start.js')
    expect(modules.filter(path => !path.startsWith('broker/cli/start/'))).toEqual([])
  })

  it("loads the modules of the CLI's tools neither to write nor to read records", () => {
    const modules = modulesThatLoad(/^shared-tools-/)
    expect(modules).toContain('broker/cli/snapshot/snapshot-create.js')
    expect(modules.filter(path => /^broker\/cli\/(?:produce|consume|table)\//.test(path))).toEqual(
      [],
    )
  })
})

it('declares only the command that the first argument names', () => {
  const namesFor = (argument: string): readonly string[] =>
    buildProgram('', 'table', argument).commands.map(command => command.name())
  const all = namesFor('--url')
  expect(all).toContain('produce')
  for (const name of all) expect(namesFor(name)).toEqual([name])
})
