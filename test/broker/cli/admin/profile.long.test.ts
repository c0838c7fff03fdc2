// `logloom profile`: selection, precedence, and keeping tokens from other brokers.

import { chmodSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { type CommandResult, run, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

function home(): {
  readonly folder: string
  readonly file: string
  readonly logloom: (
    args: readonly string[],
    env?: Readonly<Record<string, string>>,
  ) => Promise<CommandResult>
} {
  const folder = temporaryDirectory()
  return {
    folder,
    file: join(folder, 'logloom/profiles.json'),
    logloom: (args, env) => run(args, { env: { XDG_CONFIG_HOME: folder, ...env } }),
  }
}

describe('logloom profile', () => {
  it('adds, lists, activates and removes profiles in a private file', async () => {
    const { file, folder, logloom } = home()
    const token = join(folder, 'token')
    writeFileSync(token, 'secret-token', { mode: 0o600 })
    const added = ['profile', 'add', 'prod', '--url', 'wss://prod', '--token-file', token]
    expect((await logloom(added)).stdout).toMatch(/^added prod;/)
    expect((await logloom(['profile', 'add', 'dev', '--url', 'ws://dev:1', '--use'])).code).toBe(0)
    expect(statSync(file).mode & 0o777).toBe(0o600)
    expect(readFileSync(file, 'utf8')).not.toContain('secret-token')
    const list = await logloom(['profile', 'list'])
    expect(list.stdout).toMatch(/^ +NAME .*\n +prod +wss:\/\/prod .*\n\* +dev +ws:\/\/dev:1 /)
    const json = await logloom(['profile', 'list', '--format', 'json'])
    expect(JSON.parse(json.stdout)).toEqual({
      profiles: [
        { profile: 'prod', url: 'wss://prod', tokenFile: token, inUse: false },
        { profile: 'dev', url: 'ws://dev:1', inUse: true },
      ],
    })
    expect((await logloom(['profile', 'use', 'prod'])).stdout).toBe('using prod: wss://prod\n')
    expect((await logloom(['profile', 'remove', 'prod'])).stdout).toContain('no profile is active')
    expect((await logloom(['profile', 'use', 'prod'])).stderr).toContain('available profiles: dev')
  })

  it('rejects tokens, invalid names and corrupt files', async () => {
    const { file, logloom } = home()
    for (const args of [
      ['add', 'a'],
      ['add', 'a/b', '--url', 'ws://a'],
      ['add', 'a', '--url', 'ws://a', '--token', 'secret'],
      ['use'],
      ['use', 'none'],
    ]) {
      const { code, stderr } = await logloom(['profile', ...args])
      expect([code, stderr], args.join(' ')).toEqual([2, expect.stringContaining('USAGE')])
      expect(stderr).not.toContain('secret')
    }
    await logloom(['profile', 'add', 'a', '--url', 'ws://a'])
    chmodSync(file, 0o644)
    writeFileSync(file, '{"profiles":')
    const broken = await logloom(['topic', 'list'])
    expect([broken.code, broken.stderr]).toEqual([2, expect.stringContaining(file)])
    // `start` and commands with --url do not read the profiles.
    const elsewhere = await logloom(['topic', 'list', '--url', 'ws://127.0.0.1:1'])
    expect(elsewhere.stderr).toContain('CONNECTION_CLOSED')
  })

  it('supplies the address unless an option or variable does', async () => {
    const broker = await startBroker()
    await broker.run(['topic', 'create', 'here'])
    const { logloom } = home()
    const away = `ws://127.0.0.1:${await freePort()}`
    await logloom(['profile', 'add', 'here', '--url', broker.url])
    await logloom(['profile', 'add', 'away', '--url', away, '--use'])
    const isHere = async (args: readonly string[], env = {}): Promise<boolean> =>
      (await logloom(['topic', 'list', ...args], env)).stdout.includes('here')
    const lost = await logloom(['topic', 'list'])
    expect(lost.stderr).toContain('profile away')
    expect(await isHere(['--profile', 'here'])).toBe(true)
    expect(await isHere([], { LOGLOOM_PROFILE: 'here' })).toBe(true)
    expect(await isHere([], { LOGLOOM_URL: broker.url })).toBe(true)
    expect(await isHere(['--url', broker.url], { LOGLOOM_PROFILE: 'away' })).toBe(true)
    expect(await isHere(['--url', broker.url, '--profile', 'away'])).toBe(true)
    const conflict = await logloom(['topic', 'list', '--profile', 'here'], { LOGLOOM_URL: away })
    expect([conflict.code, conflict.stderr]).toEqual([2, expect.stringContaining('LOGLOOM_URL')])
  })

  it('sends its token to its own broker only', async () => {
    const broker = await startBroker()
    const { folder, logloom } = home()
    const gone = join(folder, 'gone')
    writeFileSync(gone, 'x', { mode: 0o600 })
    await logloom(['profile', 'add', 'p', '--url', broker.url, '--token-file', gone, '--use'])
    // From here on, any command that reads the token file fails.
    writeFileSync(
      join(folder, 'logloom/profiles.json'),
      readFileSync(join(folder, 'logloom/profiles.json'), 'utf8').replace('gone', 'lost'),
    )
    expect((await logloom(['topic', 'list'])).stderr).toContain('lost')
    expect((await logloom(['topic', 'list', '--url', broker.url])).code).toBe(0)
    expect((await logloom(['topic', 'list'], { LOGLOOM_URL: broker.url })).code).toBe(0)
  })
})
