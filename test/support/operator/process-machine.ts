// A machine of the chaos test: a small tmpfs (needs root), and a node process that is restarted if a full disk ends it.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { cliPath } from '../broker-process.ts'

const restartMs = 500
const logCharsMax = 20_000

export class ProcessMachine {
  readonly mount: string
  readonly data: string
  child: ChildProcess | undefined
  /** The end of its log. */
  log = ''
  private readonly args: readonly string[]
  private readonly onCrash: (log: string) => void
  private restart: NodeJS.Timeout | undefined

  constructor(mount: string, args: readonly string[], onCrash: (log: string) => void) {
    this.mount = mount
    this.data = join(mount, 'data')
    this.args = args
    this.onCrash = onCrash
    mkdirSync(mount, { recursive: true })
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=100m', 'tmpfs', mount])
  }

  start(): void {
    if (this.child !== undefined) return
    const args = [cliPath, 'start', '--data', this.data, ...this.args]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'pipe'] })
    this.child = child
    child.stderr.on('data', chunk => {
      this.log = (this.log + String(chunk)).slice(-logCharsMax)
    })
    child.once('close', code => {
      if (this.child !== child) return
      this.child = undefined
      if (code === 0) return
      if (/ENOSPC|STORAGE_FULL/.test(this.log.slice(-1000)))
        this.restart = setTimeout(() => this.start(), restartMs)
      else this.onCrash(this.log)
    })
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    const { child } = this
    this.child = undefined
    clearTimeout(this.restart)
    if (child?.kill(signal) === true) await once(child, 'close')
  }

  wipe(): void {
    execFileSync('umount', ['-l', this.mount])
  }
}
