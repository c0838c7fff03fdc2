// Real node processes for the operator, who uses the CLI.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrokerHealth } from '../../../broker/index.ts'
import { type Client, connect, LogloomError } from '../../../client/index.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { SerialQueue } from '../../../wire/async/serial-queue.ts'
import type { Rng } from '../../simulation/world.ts'
import { runCli } from '../broker-process.ts'
import { emptyDisk, fillDisk } from '../fill-disk.ts'
import { pauseProcess } from '../pause-process.ts'
import type { Commands, Deployment } from './deployment.ts'
import { checkDisks } from './disk-oracle.ts'
import type { ProcessLoad } from './process-load.ts'
import { ProcessMachine } from './process-machine.ts'

export class ProcessDeployment implements Deployment {
  readonly rng: Rng
  readonly clock = { now: () => performance.now(), sleep: (ms: number) => sleep(ms) }
  readonly specs = ['native', 'striped:auto:native', 'striped:2:native']
  readonly events: Record<string, number> = {}
  readonly machines = new Map<string, ProcessMachine>()
  load: ProcessLoad | undefined
  private readonly directory: string
  private readonly ports: readonly number[]
  private readonly checks = new SerialQueue()
  private founders: readonly string[] | undefined
  private crash: Error | undefined

  readonly commands: Commands = {
    add: (via, node) => this.cli(via, 'cluster', 'add', node, this.peerUrlOf(node)),
    remove: (via, node) => this.cli(via, 'cluster', 'remove', node),
    cancel: (via, node) => this.cli(via, 'cluster', 'remove', node, '--cancel'),
    switchLog: (via, spec) => this.cli(via, 'log', 'switch', spec),
    moveLog: (via, spec) => this.cli(via, 'log', 'move', 'all', spec),
    deleteTopic: (via, topic) => this.cli(via, 'topic', 'delete', topic),
    removeAtOnce: async (via, node) =>
      (await this.sdk(via, client => client.admin().removeNode(node))) === 'ok',
    isMember: async (via, node) => {
      const result = await this.sdk(via, client => client.admin().describeDrain(node))
      return result === 'ok' || (result === 'UNKNOWN_NODE' ? false : undefined)
    },
    trimLog: async via => {
      const trim = async (client: Client) =>
        client.admin().trimLog((await this.load?.deleteOldRecords(client)) ?? 0)
      return (await this.sdk(via, trim)) === 'ok'
    },
    fillLog: async (via, topic) => {
      const fill = async (client: Client): Promise<void> => {
        const producer = client.producer({ deliveryTimeoutMs: 2000 })
        for (;;) await producer.send(topic, { value: randomBytes(500_000) })
      }
      return (await this.sdk(via, fill)) === 'STORAGE_FULL'
    },
  }

  /** Each node that is ever added takes two of the `ports`. `directory` has the cluster secret. */
  constructor(directory: string, ports: readonly number[], rng: Rng) {
    this.directory = directory
    this.ports = ports
    this.rng = rng
  }

  readonly urlOf = (node: string): string => `ws://127.0.0.1:${this.portOf(node, 0)}`

  count(event: string): void {
    this.events[event] = (this.events[event] ?? 0) + 1
    console.error(`${Math.round(performance.now() / 1000)} s: ${event}`)
  }

  async problems(node: string): Promise<readonly string[]> {
    if (this.crash !== undefined) throw this.crash
    try {
      const response = await fetch(`${this.urlOf(node).replace('ws', 'http')}/health`)
      const { status, problems } = (await response.json()) as BrokerHealth
      return status === 'ok' ? [] : [`${node} is ${status}`, ...problems]
    } catch (error) {
      return [`${node}: ${(error as Error).message}`]
    }
  }

  start(node: string, peers: readonly string[]): void {
    this.founders ??= peers
    const args = [
      `--node=${node}`,
      `--port=${this.portOf(node, 0)}`,
      `--peers=${peers.map(each => `${each}=${this.peerUrlOf(each)}`).join()}`,
      `--cluster-secret-file=${join(this.directory, 'secret')}`,
      ...(this.founders.includes(node) ? [] : ['--join']),
    ]
    const onCrash = (log: string): void => {
      this.crash = new Error(`${node} exited unexpectedly: ${log}`)
    }
    const machine =
      this.machines.get(node) ?? new ProcessMachine(join(this.directory, node), args, onCrash)
    this.machines.set(node, machine)
    machine.start()
  }

  async stop(node: string, signal: NodeJS.Signals): Promise<void> {
    await this.machines.get(node)?.stop(signal)
  }

  wipe(node: string): Promise<void> {
    return this.checks.run(async () => {
      this.machines.get(node)?.wipe()
      this.machines.delete(node)
    })
  }

  async fillDisk(node: string): Promise<() => Promise<void>> {
    const { mount } = this.machines.get(node) as ProcessMachine
    fillDisk(mount)
    return async () => emptyDisk(mount)
  }

  /** One at a time, since each pauses the nodes while it reads their disks. */
  checkDisks(nodes: readonly string[]): Promise<void> {
    return this.checks.run(async () => {
      const now = this.clock.now()
      const problems = await Promise.all(nodes.map(node => this.problems(node)))
      const acked = new Map(this.load?.acked)
      const children = [...this.machines.values()].map(({ child }) => child)
      const disks = new Map([...this.machines].map(([node, { data }]) => [node, nodeDisk(data)]))
      for (const child of children) pauseProcess(child)
      try {
        const isOk = problems.flat().length === 0
        if ((await checkDisks({ disks, acked, now, isOk })) > 0)
          this.count('all replicas found while health is ok')
      } finally {
        for (const child of children) child?.kill('SIGCONT')
      }
    })
  }

  async close(): Promise<void> {
    for (const node of this.machines.keys()) {
      await this.stop(node, 'SIGKILL')
      await this.wipe(node)
    }
  }

  private portOf(node: string, which: 0 | 1): number {
    return this.ports[2 * (Number(node.slice(1)) - 1) + which] as number
  }

  private peerUrlOf(node: string): string {
    return `ws://127.0.0.1:${this.portOf(node, 1)}`
  }

  private async cli(via: string, ...args: readonly string[]): Promise<boolean> {
    const { code, stderr } = await runCli([...args, '--url', this.urlOf(via)])
    if (code !== 0) console.error(`logloom ${args.join(' ')}: ${stderr.trim()}`)
    return code === 0
  }

  /** Returns `ok`, or the code of the error's root cause. */
  private async sdk(via: string, work: (client: Client) => Promise<unknown>): Promise<string> {
    const client = await connect(this.urlOf(via), { lazy: true })
    try {
      await work(client)
      return 'ok'
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code === 'INTERNAL') throw error
      return (error.cause instanceof LogloomError ? error.cause : error).code
    } finally {
      await client.close()
    }
  }
}
