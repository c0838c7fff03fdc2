// A broker process that sees a memory limit of 512 MiB, and has half of that as its heap, as in a container.

import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../bench/free-port.ts'
import { nodeEnv } from '../../../broker/cli/start/node-flags.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { httpUrl, sumOf } from '../../support/metrics-page.ts'
import { removeDirectory } from '../../support/temp-directory.ts'
import { responseTimeoutMs } from './connection.ts'
import { createFixture, type Fixture } from './fixture.ts'
import { principal } from './names.ts'
import type { Target } from './protocol.ts'

const container = {
  env: { ...nodeEnv, NODE_OPTIONS: '--max-old-space-size=256' },
  preload: ['data:text/javascript,process.constrainedMemory=()=>2**29'],
}

/** A data directory with the fixture, from which each broker starts. */
export interface Template {
  /** The path of `logloom.cjs`. */
  readonly cli: string
  readonly directory: string
  readonly fixture: Fixture
}

export async function createTemplate(cli: string, directory: string): Promise<Template> {
  const broker = await SmallBroker.launch(cli, join(directory, 'template'))
  try {
    return { cli, directory, fixture: await createFixture(broker.admin) }
  } finally {
    await broker.process.kill('SIGTERM')
  }
}

export class SmallBroker {
  readonly process: BrokerProcess
  /** For the clients that overload the broker. */
  readonly target: Target
  /** For the well-behaved clients, which are another principal. */
  readonly admin: Target & { readonly token: string }
  private readonly data: string
  private log = ''

  private constructor(process: BrokerProcess, data: string, target: Target) {
    this.process = process
    this.data = data
    this.target = target
    this.admin = { ...target, token: readFileSync(join(data, 'admin.token'), 'utf8').trim() }
    process.child.stderr?.on('data', (text: string) => {
      this.log += text
    })
  }

  static start({ cli, directory, fixture }: Template): Promise<SmallBroker> {
    const data = join(directory, 'data')
    cpSync(join(directory, 'template'), data, { recursive: true })
    return SmallBroker.launch(cli, data, fixture)
  }

  static async launch(cli: string, data: string, fixture?: Fixture): Promise<SmallBroker> {
    const [port = 0, zookeeperPort = 0] = await freePorts(2)
    const args = [
      ...['--authentication', 'required', '--super-users', principal],
      ...['--sql', '--zookeeper-port', String(zookeeperPort), '--log-level', 'warn'],
    ]
    const process = await startBrokerProcess({ cli, data, port, args, ...container })
    return new SmallBroker(process, data, { port, zookeeperPort, lsn: 0, ...fixture })
  }

  /** Why the process has ended; undefined while it runs. */
  get exitReason(): string | undefined {
    const { exitCode, signalCode } = this.process.child
    if (exitCode === null && signalCode === null) return undefined
    const stderr = this.process.stderr()
    const cause = /heap out of memory|\b\w*Error: [^\n"\\]*/.exec(stderr.slice(-8000))?.[0]
    return `the broker exited with ${exitCode ?? signalCode}: ${cause ?? stderr.slice(-200)}`
  }

  /** The errors that it has logged since the last call. */
  takeLoggedErrors(): readonly string[] {
    const lines = this.log.split('\n')
    this.log = lines.pop() ?? ''
    return lines.filter(line => /"level":(50|60|"error"|"fatal")/.test(line))
  }

  /** The memory that it holds for requests and responses. */
  async heldBytes(): Promise<number> {
    const response = await fetch(httpUrl(this.process, '/metrics'), {
      headers: { authorization: `Bearer ${this.admin.token}`, connection: 'close' },
      signal: AbortSignal.timeout(responseTimeoutMs),
    })
    const page = await response.text()
    if (!page.includes('\nlogloom_held_bytes'))
      throw new Error(`/metrics has no logloom_held_bytes: status ${response.status}`)
    return sumOf(page, 'logloom_held_bytes')
  }

  async stop(): Promise<void> {
    await this.process.kill('SIGKILL')
    await removeDirectory(this.data)
  }
}
