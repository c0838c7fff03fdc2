// Node processes that a test operates with the manual's commands, and a writer whose acks it can check.

import { writeFileSync } from 'node:fs'
import { cp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { connectToAnyRelease } from '../../../compatibility/upgrade/connect-any-release.ts'
import { freePorts } from '../../../harness/free-port.ts'
import { temporaryDirectory } from '../../test-directory.ts'
import { type CommandResult, type RunningCommand, run, start } from '../cli/cli-process.ts'

export interface Service {
  /** The names in `--peers`. Without them, it is a standalone broker. */
  readonly peers?: readonly string[]
  readonly flags?: readonly string[]
  /** The launcher of another release. Commands for the node then use it too. */
  readonly cli?: string
}

const nodesMax = 5
const writeIntervalMs = 50

export class OperatedNodes {
  readonly root = temporaryDirectory()
  /** The processes that were started and not stopped. One may have exited by itself. */
  readonly running = new Map<string, RunningCommand>()
  private readonly services = new Map<string, Service>()
  private readonly ports: readonly number[]

  private constructor(ports: readonly number[]) {
    this.ports = ports
    writeFileSync(join(this.root, 'secret'), 'a secret that the tests share', { mode: 0o600 })
  }

  /** The nodes are n1 to n5. None is started yet. */
  static async prepare(): Promise<OperatedNodes> {
    return new OperatedNodes(await freePorts(2 * nodesMax))
  }

  url(node: string): string {
    return `ws://127.0.0.1:${this.ports[Number(node.slice(1)) - 1]}`
  }

  peerUrl(node: string): string {
    return `ws://127.0.0.1:${this.ports[Number(node.slice(1)) - 1 + nodesMax]}`
  }

  /** Without a `service`, the node starts as it did the last time. */
  start(node: string, service = this.services.get(node) ?? {}): RunningCommand {
    const { peers, flags = [], cli } = service
    const list = peers?.map(name => `${name}=${this.peerUrl(name)}`).join()
    const cluster = list ? ['--node', node, '--peers', list, '--cluster-secret-file', 'secret'] : []
    const args = [
      'start',
      '--data',
      node,
      '--port',
      new URL(this.url(node)).port,
      '--format',
      'json',
    ]
    const command = start([...args, ...cluster, ...flags], { cwd: this.root, ...(cli && { cli }) })
    this.services.set(node, service)
    this.running.set(node, command)
    return command
  }

  /** Starts a new cluster, and waits until it is healthy. */
  async found(peers: readonly string[], service: Service = {}): Promise<void> {
    for (const node of peers) this.start(node, { peers, ...service })
    await this.expectHealthy(peers)
  }

  async stop(node: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const command = this.running.get(node)
    this.running.delete(node)
    command?.child.kill(signal)
    await command?.exited
  }

  /** Kills the node, and replaces its directory with an empty one or with a copy of a backup. */
  async wipe(node: string, backup?: string): Promise<void> {
    await this.stop(node)
    await rm(join(this.root, node), { recursive: true, force: true })
    if (backup !== undefined) await cp(backup, join(this.root, node), { recursive: true })
  }

  /** Stops the node for the copy. @returns the path of the backup */
  async backUp(node: string): Promise<string> {
    const backup = join(this.root, `${node}.backup`)
    await this.stop(node, 'SIGTERM')
    await cp(join(this.root, node), backup, { recursive: true })
    this.start(node)
    return backup
  }

  cli(through: readonly string[], ...args: readonly string[]): Promise<CommandResult> {
    const { cli } = this.services.get(through[0] ?? '') ?? {}
    return run([...args, '--url', through.map(node => this.url(node)).join()], cli ? { cli } : {})
  }

  async expectHealthy(nodes: readonly string[]): Promise<void> {
    expect(await this.cli(nodes, 'health', '--wait', '90')).toMatchObject({ code: 0 })
  }

  /** The offset of each value in the topic. */
  async read(node: string): Promise<ReadonlyMap<unknown, number>> {
    await using client = await connect(this.url(node))
    const offsets = new Map<unknown, number>()
    const range = { from: 'beginning', until: 'end', onLost: 'skip' } as const
    for await (const { value, offset } of client.read('orders', range)) offsets.set(value, offset)
    return offsets
  }

  /** @returns the offset */
  async write(node: string, value: string): Promise<number> {
    await using client = await connectToAnyRelease(this.url(node), { connectTimeoutMs: 60_000 })
    return (await client.producer().send('orders', { value })).offset
  }

  /** Writes through these nodes, until the result is called. That returns the offset of each acknowledged value. */
  async keepWriting(nodes: readonly string[]): Promise<() => Promise<ReadonlyMap<string, number>>> {
    const client = await connect(nodes.map(node => this.url(node)))
    const producer = client.producer()
    const acks = new Map<string, number>()
    const stopping = new AbortController()
    const writing = (async (): Promise<void> => {
      for (let i = 0; !stopping.signal.aborted; i++) {
        // A write may fail while the cluster has no quorum, and is then not acknowledged.
        const [result] = await Promise.allSettled([
          producer.send('orders', { value: `record ${i}` }),
        ])
        if (result.status === 'fulfilled') acks.set(`record ${i}`, result.value.offset)
        await sleep(writeIntervalMs)
      }
    })()
    onTestFinished(() => {
      stopping.abort()
      return client.close()
    })
    return async () => {
      stopping.abort()
      await writing
      return acks
    }
  }
}
