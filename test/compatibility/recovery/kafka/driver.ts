// Runs a Kafka library in one process, which all of its clients in an event share. The libraries have their defaults,
// except that consumers start at `earliest` and timeouts allow for a slow event. Commands run concurrently:
//
//   stdin    REQUEST open NAME plain|idempotent|transactional     NAME is also the transactional id
//            REQUEST send NAME TOPIC VALUE
//            REQUEST begin|commit|abort NAME
//            REQUEST offset NAME GROUP                            adds offset 1 of the topic NAME to the transaction
//            REQUEST consume NAME classic|consumer|share|assign   NAME is the group and topic; ends only if it fails
//   stdout   REQUEST STATUS MESSAGE
//            NAME record VALUE

import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { rootDirectory } from '../../../repo/sources.ts'
import { toolsDirectory } from '../../../support/tools-directory.ts'
import { java } from '../../kafka/programs.ts'
import type { ClientContext } from '../types.ts'

export const libraries = ['java', 'librdkafka', 'kafkajs'] as const
export type Library = (typeof libraries)[number]

export interface DriverResponse {
  /** Only kafkajs reports `disconnected`: it gives up after a few seconds, and never retries a commit. */
  readonly status: 'ok' | 'abortable' | 'fatal' | 'disconnected'
  readonly message: string
}

/** An error that only looks like a disconnect must fail its cell with its message. */
const repeatsMax = 50

const running = new Map<string, Driver>()

export class Driver {
  private readonly child: ChildProcessWithoutNullStreams
  private readonly exited: Promise<DriverResponse>
  private readonly requests: ((response: DriverResponse) => void)[] = []
  private readonly records = new Map<string, string[]>()
  private errorOutput = ''

  /** The library's process for this event. */
  static shared(library: Library, { defer, urls }: ClientContext): Driver {
    const bootstrap = urls.map(url => new URL(url).host).join()
    const key = `${library} ${bootstrap}`
    return running.getOrInsertComputed(key, () => {
      const driver = new Driver(commandLine(library, bootstrap))
      defer(() => {
        running.delete(key)
        driver.child.kill('SIGKILL')
        return driver.exited
      })
      return driver
    })
  }

  private constructor([program = '', ...args]: readonly string[]) {
    this.child = spawn(program, args)
    const log = (text: unknown): void => {
      this.errorOutput = `${this.errorOutput}${String(text)}`.slice(-2000)
    }
    this.child.on('error', log).stdin.on('error', log)
    this.child.stderr.on('data', log)
    this.exited = new Promise(resolve => {
      this.child.on('close', () =>
        resolve({ status: 'fatal', message: `exited: ${this.errorOutput}` }),
      )
    })
    createInterface({ input: this.child.stdout }).on('line', line => {
      const [id = '', status, ...words] = line.split(' ')
      const message = words.join(' ')
      if (status === 'record') this.received(id).push(message)
      else this.requests[Number(id)]?.({ status, message } as DriverResponse)
    })
  }

  /** The values that a consumer has received. The array keeps growing. */
  received(name: string): string[] {
    return this.records.getOrInsertComputed(name, () => [])
  }

  /** Runs the commands in order. Resolves with the first failure, if there is one. */
  async attempt(...commands: readonly string[]): Promise<DriverResponse> {
    for (const command of commands) {
      const responded = new Promise<DriverResponse>(resolve => {
        this.child.stdin.write(`${this.requests.push(resolve) - 1} ${command}\n`)
      })
      const { status, message } = await Promise.race([responded, this.exited])
      if (status !== 'ok') return { status, message: `${command}: ${message}` }
    }
    return { status: 'ok', message: '' }
  }

  /** Like {@link attempt}, but repeats the command after a disconnect. */
  async attemptConnected(command: string): Promise<DriverResponse> {
    let response = await this.attempt(command)
    for (let i = 0; i < repeatsMax && response.status === 'disconnected'; i++) {
      response = await this.attempt(command)
    }
    return response
  }

  /** Like {@link attemptConnected} for each command, but throws after a failure. */
  async run(...commands: readonly string[]): Promise<void> {
    for (const command of commands) {
      const { status, message } = await this.attemptConnected(command)
      assert.equal(status, 'ok', message)
    }
  }
}

function commandLine(library: Library, bootstrap: string): readonly string[] {
  const tools = join(toolsDirectory, 'kafka')
  if (library === 'java') return java({ bootstrap, tools }, 'RecoveryDriver', bootstrap)
  if (library === 'kafkajs') {
    return [
      process.execPath,
      fileURLToPath(new URL('kafkajs-driver.js', import.meta.url)),
      bootstrap,
    ]
  }
  const script = join(rootDirectory, 'test/compatibility/recovery/kafka/librdkafka_driver.py')
  return [join(tools, 'venv/bin/python'), script, bootstrap]
}
