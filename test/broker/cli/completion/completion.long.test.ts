// Shell completion, through `__complete` and through a real bash.

import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import {
  type BrokerUnderTest,
  cliPath,
  linesOf,
  run,
  startBroker,
} from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

async function withTopics(): Promise<BrokerUnderTest> {
  const broker = await startBroker()
  await broker.run(['topic', 'create', 'orders', 'other', 'payments'])
  await broker.run(['produce', 'orders'], { input: 'a\n' })
  await broker.run(['consume', 'orders', '-g', 'team:a&b', '-e'])
  return broker
}

/** The candidates that bash offers at the end of `line`. */
async function inBash(line: string, env: Readonly<Record<string, string>>): Promise<string[]> {
  const folder = temporaryDirectory()
  writeFileSync(
    join(folder, 'logloom'),
    `#!/bin/sh\nexec "${process.execPath}" "${cliPath}" "$@"\n`,
    {
      mode: 0o755,
    },
  )
  const script = String.raw`
    set -u
    source <(logloom completion bash)
    [[ $(complete -p logloom) == 'complete -F _logloom logloom' ]] || exit 3
    COMP_LINE=$1 COMP_POINT=${'$'}{#1}
    _logloom logloom "${'$'}{1##*[ =:]}" previous
    printf '%s\n' "${'$'}{COMPREPLY[@]}"`
  const child = spawn('bash', ['--norc', '-c', script, 'bash', line], {
    cwd: folder,
    env: { ...process.env, ...env, PATH: `${folder}${delimiter}${process.env['PATH']}` },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let text = ''
  child.stdout.setEncoding('utf8').on('data', (piece: string) => {
    text += piece
  })
  const code = await new Promise(resolve => child.once('close', resolve))
  expect(code).toBe(0)
  return [...linesOf(text)]
}

describe('completion', () => {
  it('completes commands, options, choices, files and broker names in bash', async () => {
    const broker = await withTopics()
    const offered = (line: string) => inBash(line, { LOGLOOM_URL: broker.url })
    expect(await offered('logloom pro')).toEqual(['produce', 'proof', 'profile'])
    expect(await offered('logloom --url ws://x topic de')).toEqual(['describe', 'delete'])
    expect(await offered('logloom produce orders --key')).toEqual([
      '--key',
      '--key-delimiter',
      '--key-field',
    ])
    expect(await offered('logloom consume o')).toEqual(['orders', 'other'])
    expect(await offered('logloom topic delete orders p')).toEqual(['payments'])
    expect(await offered('logloom group reset x --topic=or')).toEqual(['orders'])
    expect(await offered(`logloom topic describe --url ${broker.url} pay`)).toEqual(['payments'])
    expect(await offered('logloom group describe t')).toEqual([String.raw`team:a\&b`])
    expect(await offered('logloom --format ')).toEqual(['table', 'json'])
    expect(await offered('logloom snapshot restore log')).toEqual(['logloom'])
    expect(await offered('logloom topic create ')).toEqual([])
  })

  it('formats candidates with descriptions for zsh and fish', async () => {
    const broker = await withTopics()
    const ask = async (shell: string, ...words: string[]): Promise<string> =>
      (await run(['__complete', shell, ...words], { env: { LOGLOOM_URL: broker.url } })).stdout
    expect(await ask('zsh', 'topic', 'li')).toBe('values\nlist:list topics\n')
    expect(await ask('fish', 'topic', 'li')).toBe('values\nlist\tlist topics\n')
    expect(await ask('zsh', 'group', 'describe', '')).toBe('values\nteam\\:a&b:empty\n')
    expect(await ask('fish', 'log', 'verify', '--data', '')).toBe('files\n')
    expect(await ask('fish', 'group', 'describe', '--', '-')).toBe('values\n')
  })

  it('prints nothing if the broker is unreachable', async () => {
    const env = { LOGLOOM_URL: `ws://127.0.0.1:${await freePort()}` }
    const { code, stdout, stderr } = await run(['__complete', 'fish', 'consume', ''], { env })
    expect([code, stdout, stderr]).toEqual([0, 'values\n', ''])
  })
})
