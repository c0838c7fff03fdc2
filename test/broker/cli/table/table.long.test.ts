// `logloom table`, as a script and a terminal use it.
//
// Areas: broker/applications/tables

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import type { Table } from '../../../../client/index.ts'
import { shellCommand } from '../../../../wire/text/shell-quote.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import {
  type CommandOptions,
  type CommandResult,
  cliPath,
  linesOf,
  run,
  start,
} from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const { broker, client } = useMemoryBroker()

const env = (): Record<string, string> => ({ LOGLOOM_URL: broker().url })
const logloom = (words: string, o: CommandOptions = {}): Promise<CommandResult> =>
  run(words.split(' '), { ...o, env: env() })
const stdout = async (words: string): Promise<string> => (await logloom(words)).stdout
const failure = (code: number, text: string): object => ({
  code,
  stdout: '',
  stderr: expect.stringContaining(text),
})

async function stock(): Promise<Table> {
  const connected = await client()
  await connected.admin().createTable('stock')
  return connected.table('stock')
}

describe('logloom table', () => {
  it('creates, lists, describes and deletes tables, but no other topics', async () => {
    const admin = (await client()).admin()
    await admin.createTopic('plain')
    expect(await stdout('table create stock')).toBe('created stock\n')
    await (await client()).table('stock').put('k', 'v')
    expect(await stdout('table list')).toMatch(/^NAME +ROWS +SIZE\nstock +1 +\d+ B\n$/)
    expect(await stdout('topic list')).toMatch(/TYPE\nplain .* topic\nstock .* table\n$/)
    expect(await stdout('topic describe stock')).toMatch(/^TABLE +1 row, \d+ B$/m)
    expect(JSON.parse(await stdout('table describe stock --json'))).toMatchObject({
      table: true,
      rows: 1,
    })
    expect(await stdout('__complete fish table get ')).toBe('values\nstock\n')
    expect(await logloom('table delete plain')).toMatchObject(failure(1, 'NOT_A_TABLE'))
    expect(await logloom('table delete stock k')).toMatchObject(failure(2, 'table remove'))
    expect(await stdout('table delete stock')).toBe('deleted stock\n')
    expect(await admin.listTopics()).toMatchObject([{ topic: 'plain' }])
  })

  it('exits with 3 for a missing row and with 4 for a false condition', async () => {
    const table = await stock()
    expect(await stdout('table put stock k -5 --if-absent --ttl 1h')).toBe('put k revision=0\n')
    expect(JSON.parse(await stdout('table get stock k --json --json-values'))).toEqual({
      ...(await table.get('k')),
      value: -5,
      expiresAt: expect.any(Number),
    })
    expect(await logloom('table put stock k 6 --if-absent')).toMatchObject(failure(4, 'CONFLICT'))
    expect(await logloom('table remove stock k --if-revision 1')).toMatchObject(
      failure(4, 'CONFLICT'),
    )
    expect(await stdout('table remove stock k --if-revision 0')).toBe('removed k revision=1\n')
    expect(await logloom('table get stock k --json')).toMatchObject(
      failure(3, '"code":"UNKNOWN_ROW"'),
    )
    expect(await logloom('table get other k')).toMatchObject(failure(1, 'UNKNOWN_TOPIC'))
  })

  it('takes a value from stdin or a file, and prints it byte for byte', async () => {
    const table = await stock()
    const value = '\ufeff\u001b[2J\r\n'
    const cwd = temporaryDirectory()
    writeFileSync(join(cwd, 'value'), value)
    await logloom('table put stock a --file value', { cwd })
    await logloom(String.raw`table put stock \0b --escapes`, { input: value })
    expect(await stdout('table get stock a')).toBe(value)
    expect(await table.get('\0b')).toEqual({ ...(await table.get('a')), key: '\0b', revision: 1 })
    expect(await logloom('table put stock c', { input: 'v'.repeat(1 << 20) })).toMatchObject(
      failure(1, 'rowValueBytesMax'),
    )
  })

  // util-linux's `script` provides the terminal.
  it.runIf(process.platform === 'linux')('sends no control characters to a terminal', async () => {
    await (await stock()).put('k', '\u001b[2J')
    const words = ['table', 'get', 'stock', 'k', '--url', broker().url]
    const command = shellCommand([process.execPath, cliPath, ...words])
    const screen = await promisify(execFile)('script', [
      '--quiet',
      '--command',
      command,
      '/dev/null',
    ])
    expect(screen.stdout).toBe('?[2J\r\n')
  })

  it('lists rows that produce has loaded, across pages, and stops at a closed pipe', async () => {
    await stock()
    const input = Array.from(
      { length: 2500 },
      (_, i) => `${10_000 + i}\t${'v'.repeat(200)}\n`,
    ).join('')
    expect(await logloom(String.raw`produce stock -K \t`, { input })).toMatchObject({ code: 0 })
    expect(await stdout('table rows stock')).toBe(input)
    const range = await stdout(
      'table rows stock --prefix 11 --from 0 --to 11500 --reverse --limit 2 --json',
    )
    expect(linesOf(range).map(line => JSON.parse(line).key)).toEqual(['11499', '11498'])
    const piped = start(['table', 'rows', 'stock', '--follow'], { env: env() })
    piped.child.stdout.destroy()
    expect(await piped.exited).toMatchObject({ code: 0, stderr: '' })
  })

  it('does not exit with 0 if a signal cuts a listing short', async () => {
    const table = await stock()
    await Promise.all(Array.from({ length: 8 }, (_, i) => table.put(`k${i}`, 'v'.repeat(200_000))))
    const { child, exited } = start(['table', 'rows', 'stock'], { env: env() })
    // The rows do not fit in the pipe, so the command is still running when its first output arrives.
    child.stdout.once('data', () => child.kill('SIGTERM'))
    await exited
    expect(child.signalCode).toBe('SIGTERM')
  })

  it('prints JSON that produce loads into another table, with expiry times', async () => {
    const source = await stock()
    await source.put('a', '{"n":1.0}', { ttlMs: 3_600_000 })
    await (await client()).admin().createTable('copy')
    const input = await stdout('table rows stock --json --json-values')
    expect(await logloom('produce copy --input json', { input })).toMatchObject({ code: 0 })
    expect(await (await client()).table('copy').get('a')).toEqual(await source.get('a'))
  })

  it('follows changes, one printable line each, until it is interrupted', async () => {
    const table = await stock()
    await table.put('a/1', 'x')
    const following = start(['table', 'rows', 'stock', '--prefix', 'a/', '--follow'], {
      env: env(),
    })
    await following.until(text => text.includes('a/1'))
    await table.put('b/1', 'other')
    await table.put('a/\t', 'ü\n\u001b[2J\u202e')
    await (await client())
      .table('stock', { as: 'bytes' })
      .put(Buffer.from('a/2'), Uint8Array.of(0xff, 0x41))
    await table.delete('a/1')
    await following.until(text => text.includes('delete'))
    following.child.kill('SIGINT')
    const { code, stdout } = await following.exited
    expect([code, ...linesOf(stdout).map(line => line.split('\t'))]).toEqual([
      0,
      ['put', 'a/1', 'x'],
      ['put', String.raw`a/\t`, String.raw`ü\n\x1b[2J\xe2\x80\xae`],
      ['put', 'a/2', String.raw`\xffA`],
      ['delete', 'a/1'],
    ])
  })
})
