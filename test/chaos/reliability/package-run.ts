// Tests the package as users get it: packs it, installs it in an empty directory without install scripts, imports it,
// starts its broker and uses its CLI. SQL is tried first without DuckDB, and then after the command that its error
// names.

import { execFile, spawn } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { publint } from 'publint'
import { formatMessage } from 'publint/utils'
import { deadLinks } from '../../repo/links.ts'
import { npm, packLogloom } from '../../support/packages.ts'

const execute = promisify(execFile)
/** Files that the package must not contain. */
const unwanted =
  /^(dist\/)?bench\/|(^|\/)(test|fixtures|corpus)(\/|$)|\.tsbuildinfo$|^(?!dist\/broker\/bundle\/).*\.map$|(^|\/)\.(npmrc|ci|git)|\.mjs$|^(broker|client)\/(.*\/)?README\.md$/
/** The tour links to the sources, and says that only a clone has them. */
const tourSourceLink = /^docs\/internals\/tour\.md: .*\.ts$/

export interface PackageReport {
  readonly files: number
  readonly packedKiB: number
  readonly unpackedKiB: number
  readonly recordsRead: number
  readonly faults: readonly string[]
}

/** Works inside `directory`. Requires a build. */
export async function packageRun(directory: string): Promise<PackageReport> {
  const packed = await packLogloom(directory)
  const paths = packed.files.map(({ path }) => path)
  const faults = [
    ...paths
      .filter(path => !path.startsWith('node_modules/') && unwanted.test(path))
      .map(path => `${path} is in the package`),
    ...['dist/sbom.cdx.json', 'LICENSE', 'README.md', 'dist/broker/bundle/cli.js']
      .filter(path => !paths.includes(path))
      .map(path => `${path} is not in the package`),
  ]
  const home = join(directory, 'installed')
  mkdirSync(home)
  writeFileSync(
    join(home, 'package.json'),
    '{"name":"empty","version":"1.0.0","private":true,"type":"module"}',
  )
  faults.push(...(await lintTarball(packed.tarball)))
  await npm(home, ['install', packed.tarball])
  const pages = paths.filter(path => path.endsWith('.md') && !path.startsWith('node_modules/'))
  faults.push(
    ...deadLinks(join(home, 'node_modules/logloom'), pages)
      .filter(link => !tourSourceLink.test(link))
      .map(link => `dead link in ${link}`),
  )
  faults.push(...sbomFaults(home), ...(await importFaults(home)))
  const used = await useBroker(home)
  return {
    files: paths.length,
    packedKiB: Math.round(packed.size / 1024),
    unpackedKiB: Math.round(packed.unpackedSize / 1024),
    recordsRead: used.records,
    faults: [...faults, ...used.faults],
  }
}

/** `npm run check` lints only the checkout, because packing takes most of a minute. */
async function lintTarball(path: string): Promise<readonly string[]> {
  const tarball = new Uint8Array(readFileSync(path)).buffer
  const { messages, pkg } = await publint({ pack: { tarball }, level: 'warning' })
  return messages.map(message => formatMessage(message, pkg, { color: false }) ?? message.code)
}

/** The SBOM must list the installed dependencies. */
function sbomFaults(home: string): readonly string[] {
  const bom = JSON.parse(
    readFileSync(join(home, 'node_modules/logloom/dist/sbom.cdx.json'), 'utf8'),
  ) as { components: readonly { name: string }[] }
  const lock = JSON.parse(readFileSync(join(home, 'package-lock.json'), 'utf8')) as {
    packages: Readonly<Record<string, { readonly peer?: boolean }>>
  }
  const listed = new Set(bom.components.map(({ name }) => name))
  return Object.entries(lock.packages)
    .filter(([path, { peer }]) => path !== '' && path !== 'node_modules/logloom' && peer !== true)
    .map(([path]) => path.slice(path.lastIndexOf('node_modules/') + 13))
    .filter(name => !listed.has(name))
    .map(name => `${name} is installed and not in the bill of materials`)
}

async function importFaults(home: string): Promise<readonly string[]> {
  const script = `
    const { startBroker } = await import('logloom')
    const { connect } = await import('logloom/client')
    const { headOf } = await import('logloom/loglets')
    await import('logloom/loglets/conformance').catch(error => { if (error.code !== 'ERR_MODULE_NOT_FOUND') throw error })
    const broker = await startBroker({ loglet: 'memory', port: 0 })
    const client = await connect(broker.url)
    await client.producer().send('t', { value: 'v' })
    await client.close()
    await broker.close()
    console.log(typeof headOf)`
  writeFileSync(join(home, 'embed.js'), script)
  try {
    const { stdout } = await execute(process.execPath, ['embed.js'], { cwd: home, timeout: 60_000 })
    return stdout.trim() === 'function' ? [] : [`imports print ${stdout}`]
  } catch (error) {
    return [`imports: ${(error as Error).message.slice(0, 500)}`]
  }
}

/** `url` is a broker with two records in `greetings`. */
async function sqlFaults(home: string, url: string): Promise<readonly string[]> {
  const bin = join(home, 'node_modules/.bin/logloom')
  const outputOf = (file: string, args: readonly string[]): Promise<string> =>
    execute(file, args, { cwd: home, timeout: 60_000 }).then(
      ({ stdout }) => stdout,
      ({ stderr }: { stderr: string }) => stderr,
    )
  const count = ['sql', "select 'n=' || count(*) from greetings", '--url', url]
  const start = ['start', '--sql', '--port', '0', '--data', 'sql-data']
  const errors = [await outputOf(bin, count), await outputOf(bin, start)]
  const [command, ...others] = errors.map(
    error => /SQL_UNAVAILABLE[^]*`npm (install --save-exact @duckdb\/\S+)`/.exec(error)?.[1],
  )
  if (command === undefined || others[0] !== command) return [`without DuckDB: ${errors.join()}`]
  // A global installation does not hoist DuckDB's dependencies either.
  await npm(home, [...command.split(' '), '--install-strategy=shallow'])
  const script = `
    const { startBroker } = await import('logloom')
    const { connect } = await import('logloom/client')
    const broker = await startBroker({ loglet: 'memory', port: 0, sql: true })
    const client = await connect(broker.url)
    await client.producer().send('t', { value: '{"n":2}' })
    console.log('n=' + (await client.sql('select n from t')).rows[0].n)
    await client.close()
    await broker.close()`
  writeFileSync(join(home, 'sql.js'), script)
  return [await outputOf(bin, count), await outputOf(process.execPath, ['sql.js'])]
    .filter(output => !/\bn=2\b/.test(output))
    .map(output => `with DuckDB: ${output}`)
}

async function useBroker(
  home: string,
): Promise<{ readonly records: number; readonly faults: readonly string[] }> {
  const bin = join(home, 'node_modules/.bin/logloom')
  const broker = spawn(bin, ['start', '--port', '0', '--format', 'json'], {
    cwd: home,
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const exited = new Promise<number | string>(resolve => {
    broker.once('exit', (code, signal) => resolve(code ?? signal ?? 'unknown'))
  })
  try {
    const ready = await Promise.race([
      new Promise<string>(resolve =>
        createInterface({ input: broker.stdout }).once('line', resolve),
      ),
      exited.then(code => {
        throw new Error(`the broker exited with ${code}`)
      }),
    ])
    const { url } = JSON.parse(ready) as { url: string }
    const produce = execute(bin, ['produce', 'greetings', '--url', url], { cwd: home })
    produce.child.stdin?.end('hello\nworld\n')
    await produce
    const consume = ['consume', 'greetings', '-o', 'beginning', '-e', '--url', url]
    const { stdout } = await execute(bin, consume, { cwd: home })
    const records = stdout.trim().split('\n').length
    const ofSql = await sqlFaults(home, url)
    broker.kill('SIGTERM')
    const code = await exited
    return {
      records,
      faults: [
        ...ofSql,
        ...(records === 2 ? [] : [`${records} records instead of 2: ${stdout}`]),
        ...(code === 0 ? [] : [`the broker exited with ${code}`]),
      ],
    }
  } catch (error) {
    return { records: 0, faults: [(error as Error).message.slice(0, 500)] }
  } finally {
    if (broker.exitCode === null) broker.kill('SIGKILL')
  }
}
