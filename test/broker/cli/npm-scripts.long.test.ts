// The launcher under npm and various shells. A foreground command exits with npm; a background command keeps running.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, describe, expect, it } from 'vitest'
import { isProcessAlive, processStartId } from '../../../broker/core/host/process-liveness.ts'
import { launcherPath } from '../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

interface Script {
  readonly npm: ChildProcess
  readonly ended: Promise<unknown>
  readonly broker: { readonly pid: number; readonly url: string }
}

const brokers: number[] = []

afterEach(() => {
  for (const pid of brokers.splice(0))
    if (isProcessAlive(pid, processStartId(pid) ?? '')) process.kill(pid)
})

/** Runs an npm script in a project that depends on logloom, until its broker is ready. */
async function run(script: string): Promise<Script> {
  const project = temporaryDirectory()
  mkdirSync(join(project, 'node_modules/.bin'), { recursive: true })
  symlinkSync(launcherPath, join(project, 'node_modules/.bin/logloom'))
  writeFileSync(join(project, 'package.json'), JSON.stringify({ scripts: { script } }))
  const npm = spawn('npm', ['run', '--silent', 'script'], {
    cwd: project,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(npm, 'exit')
  const [line] = (await once(npm.stdout, 'data')) as [Buffer]
  const [, url = '', pid] = /^ready (\S+) pid=(\d+)/.exec(String(line)) ?? []
  brokers.push(Number(pid))
  return { npm, ended, broker: { pid: Number(pid), url } }
}

const start = 'logloom start --loglet memory --port 0 --log-level silent'

describe('a broker started by npm', () => {
  it.each(['SIGTERM', 'SIGKILL'] as const)('exits when npm is killed by %s', async signal => {
    const { npm, broker } = await run(start)
    const started = processStartId(broker.pid) ?? ''
    npm.kill(signal)
    while (isProcessAlive(broker.pid, started)) await sleep(50)
  })

  it.each([`${start} & sleep 1`, `nohup ${start} & sleep 1`])(
    'stays when it was left in the background: %s',
    async script => {
      const { ended, broker } = await run(script)
      await ended
      // Several times the parent polling interval.
      await sleep(1500)
      const health = await fetch(`${broker.url.replace('ws', 'http')}/health`)
      expect(health.status).toBe(200)
    },
  )
})

describe('the command', () => {
  it.each([['sh'], ['bash'], ['busybox', 'sh']])(
    'is a script that %s can run',
    (shell, ...rest) => {
      if (!['/bin', '/usr/bin'].some(folder => existsSync(join(folder, shell)))) return
      const direct = spawnSync(process.execPath, [launcherPath, '--version'], { encoding: 'utf8' })
      const { stdout, stderr } = spawnSync(shell, [...rest, launcherPath, '--version'], {
        encoding: 'utf8',
      })
      expect([stdout, stderr]).toEqual([direct.stdout, ''])
    },
  )
})
