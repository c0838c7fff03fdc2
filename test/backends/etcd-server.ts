// One etcd server or a cluster of them, on the loopback address with free ports and data in a temporary directory.

import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../bench/free-port.ts'
import { pauseProcess } from '../pause-process.ts'
import { until } from '../until.ts'

export interface EtcdServersOptions {
  readonly servers?: 1 | 3
  /** More flags, such as `--quota-backend-bytes=16777216`. */
  readonly flags?: readonly string[]
  /** PEM files. The servers then require TLS and, with `caFile`, client certificates signed by that CA. */
  readonly tls?: { readonly certFile: string; readonly keyFile: string; readonly caFile?: string }
}

interface Member {
  readonly port: number
  readonly metricsPort: number
  readonly arguments: readonly string[]
  child?: ChildProcess
  /** The tail of its stderr output. */
  stderrTail?: string
}

const saidMax = 2000

export class EtcdServers {
  /** `HOST:PORT` of each. */
  readonly hosts: readonly string[]
  private readonly directory: string
  private readonly program: string
  private readonly members: readonly Member[]
  private readonly isTls: boolean

  private constructor(
    directory: string,
    program: string,
    members: readonly Member[],
    isTls: boolean,
  ) {
    this.directory = directory
    this.program = program
    this.members = members
    this.isTls = isTls
    this.hosts = members.map(({ port }) => `127.0.0.1:${port}`)
  }

  /** Resolves once the cluster accepts writes. `program` comes from `backendProgram('etcd')`. */
  static async start(program: string, options: EtcdServersOptions = {}): Promise<EtcdServers> {
    for (let tries = 1; ; tries++) {
      const started = await EtcdServers.spawn(program, options)
      try {
        await started.ready()
        return started
      } catch (error) {
        await started.close()
        // Another process may have taken one of the ports.
        if (tries === 3) throw error
      }
    }
  }

  private static async spawn(program: string, options: EtcdServersOptions): Promise<EtcdServers> {
    const { servers = 1, flags = [], tls } = options
    const directory = await mkdtemp(join(tmpdir(), 'logloom-etcd-'))
    const ports: { readonly client: number; readonly peer: number; readonly metrics: number }[] = []
    for (let i = 0; i < servers; i++)
      ports.push({
        client: await freePort(),
        peer: await freePort(),
        metrics: await freePort(),
      })
    const cluster = ports.map(({ peer }, i) => `n${i}=http://127.0.0.1:${peer}`).join()
    const scheme = tls === undefined ? 'http' : 'https'
    const tlsFlags = tls && [
      `--cert-file=${tls.certFile}`,
      `--key-file=${tls.keyFile}`,
      ...(tls.caFile === undefined
        ? []
        : [`--trusted-ca-file=${tls.caFile}`, '--client-cert-auth=true']),
    ]
    const members = ports.map(({ client, peer, metrics }, i) => ({
      port: client,
      metricsPort: metrics,
      arguments: [
        `--name=n${i}`,
        `--data-dir=${join(directory, `n${i}`)}`,
        `--listen-client-urls=${scheme}://127.0.0.1:${client}`,
        `--advertise-client-urls=${scheme}://127.0.0.1:${client}`,
        `--listen-peer-urls=http://127.0.0.1:${peer}`,
        `--initial-advertise-peer-urls=http://127.0.0.1:${peer}`,
        `--initial-cluster=${cluster}`,
        `--listen-metrics-urls=http://127.0.0.1:${metrics}`,
        '--logger=zap',
        '--log-level=error',
        ...(tlsFlags ?? []),
        ...flags,
      ],
    }))
    const started = new EtcdServers(directory, program, members, tls !== undefined)
    process.once('exit', started.abandon)
    for (const index of members.keys()) started.spawnOne(index)
    return started
  }

  /** The address for a spec, without `etcd://`. */
  address(path: string): string {
    return `${this.hosts.join()}/${path}${this.isTls ? '?tls=true' : ''}`
  }

  /** SIGKILL. */
  async kill(index: number): Promise<void> {
    const { child } = this.member(index)
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    const gone = new Promise(resolve => child.once('exit', resolve))
    child.kill('SIGKILL')
    await gone
  }

  /** SIGSTOP: connections stay open but get no response. */
  pause(index: number): void {
    pauseProcess(this.member(index).child)
  }

  resume(index: number): void {
    this.member(index).child?.kill('SIGCONT')
  }

  /** Kills it if it runs, and starts it with the same data. */
  async restart(index: number): Promise<void> {
    await this.kill(index)
    this.spawnOne(index)
  }

  /** The index of the leader, once one is elected. */
  leader(): Promise<number> {
    return until(async () => {
      const lead = await Promise.all(this.members.map(each => hasMetric(each, 'is_leader')))
      return lead.includes(true) && lead.indexOf(true)
    })
  }

  /** Calls the JSON gateway for admin tasks: `call(0, 'maintenance/defragment')`. Does not work with TLS. */
  async call(index: number, method: string, body: object = {}, token = ''): Promise<unknown> {
    const response = await fetch(`http://${this.hosts[index]}/v3/${method}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: token === '' ? {} : { authorization: token },
    })
    const text = await response.text()
    if (!response.ok) throw new Error(`${method}: ${text}`)
    return JSON.parse(text)
  }

  private readonly abandon = (): void => {
    for (const { child } of this.members) child?.kill('SIGKILL')
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 })
  }

  /** Stops all servers and removes their data. */
  async close(): Promise<void> {
    process.off('exit', this.abandon)
    for (const index of this.members.keys()) await this.kill(index)
    await rm(this.directory, { recursive: true, force: true })
  }

  private member(index: number): Member {
    const member = this.members[index]
    if (member === undefined) throw new RangeError(`there is no server ${index}`)
    return member
  }

  private spawnOne(index: number): void {
    const member = this.member(index)
    const child = spawn(this.program, member.arguments, { stdio: ['ignore', 'ignore', 'pipe'] })
    member.child = child
    member.stderrTail = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      member.stderrTail = (member.stderrTail + text).slice(-saidMax)
    })
  }

  private async ready(): Promise<void> {
    await until(async () => {
      for (const { child, stderrTail } of this.members)
        if (child?.exitCode !== null) throw new Error(`etcd has ended: ${stderrTail}`)
      const ready = await Promise.all(this.members.map(each => hasMetric(each, 'has_leader')))
      return !ready.includes(false)
    })
  }
}

/** Whether `etcd_server_NAME` is 1; false if the server does not respond. */
function hasMetric({ metricsPort: port }: Member, name: string): Promise<boolean> {
  return new Promise(resolve => {
    // `fetch` can hang forever, ignoring its signal, if the server is killed at the wrong moment.
    const request = get({ port, host: '127.0.0.1', path: '/metrics', agent: false }, response => {
      let text = ''
      response.setEncoding('utf8').on('data', (piece: string) => {
        text += piece
      })
      response.on('close', () => resolve(text.includes(`\netcd_server_${name} 1\n`)))
    })
    request.setTimeout(1000, () => request.destroy())
    request.on('error', () => resolve(false))
  })
}
