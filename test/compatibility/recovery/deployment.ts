// The broker processes of one event, with the steps that an operator or a failure takes. Clients reach each node
// through a proxy, so its address outlives the process and the test decides when they can reconnect.

import { execFile } from 'node:child_process'
import { generateKeyPairSync } from 'node:crypto'
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type { Client } from '../../../client/index.ts'
import { type BrokerProcess, launchBroker } from '../../harness/broker.ts'
import { freePort } from '../../harness/free-port.ts'
import { bucket, type FakeS3, fakeS3Env, startFakeS3 } from '../../support/loglets/s3/fake-s3.ts'
import { pauseProcess } from '../../support/pause-process.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { connectOptions } from './oracle/scenarios.ts'
import type { SdkModule } from './types.ts'

/** The checkout under test. */
export interface Build {
  readonly cli: string
  readonly sdk: SdkModule
}

export function loadSdk(checkout: string): Promise<SdkModule> {
  return import(pathToFileURL(join(checkout, 'dist/client/index.js')).href) as Promise<SdkModule>
}

export interface BrokerNode {
  readonly name: string
  readonly data: string
  readonly port: number
  readonly peerPort: number
  readonly zookeeperPort: number
  readonly proxy: TcpProxy
  readonly zookeeperProxy: TcpProxy
}

export class Deployment {
  readonly build: Build
  readonly directory: string
  readonly nodes: readonly [BrokerNode, ...BrokerNode[]]
  readonly s3: FakeS3
  private readonly running = new Map<BrokerNode, BrokerProcess>()
  private readonly launched: BrokerProcess[] = []
  private client: Promise<Client> | undefined

  private constructor(build: Build, directory: string, nodes: Deployment['nodes'], s3: FakeS3) {
    this.build = build
    this.directory = directory
    this.nodes = nodes
    this.s3 = s3
  }

  /** Starts no broker yet. */
  static async create(build: Build, directory: string, size: number): Promise<Deployment> {
    const key = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
    await writeFile(join(directory, 'proof.key'), key, { mode: 0o600 })
    await writeFile(join(directory, 'secret'), 'a secret that the tests share\n', { mode: 0o600 })
    const nodes: [BrokerNode, ...BrokerNode[]] = [await createNode(directory, 'n1')]
    while (nodes.length < size) nodes.push(await createNode(directory, `n${nodes.length + 1}`))
    return new Deployment(build, directory, nodes, await startFakeS3())
  }

  get proxies(): readonly TcpProxy[] {
    return this.nodes.flatMap(node => [node.proxy, node.zookeeperProxy])
  }

  get liveNode(): BrokerNode {
    const node = this.nodes.find(candidate => this.running.has(candidate))
    if (node === undefined) throw new Error('no broker is running')
    return node
  }

  get directUrl(): string {
    return `ws://127.0.0.1:${this.liveNode.port}`
  }

  /** The default loglet kind for this number of nodes. */
  get loglet(): string {
    return this.nodes.length === 1 ? 'file' : 'native'
  }

  /** What all brokers have logged so far. */
  get logs(): string {
    return this.launched.map(broker => `${broker.url}\n${broker.stderr()}`).join('\n')
  }

  bucketUrl(prefix = 'log'): string {
    return `s3://${bucket}/${prefix}?endpoint=${this.s3.endpoint}`
  }

  inspector(): Promise<Client> {
    this.client ??= this.build.sdk.connect(this.directUrl, connectOptions)
    return this.client
  }

  /** Runs a CLI command against a live broker, and returns its output. @throws unless it exits with 0 */
  async command(...args: readonly string[]): Promise<string> {
    const all = [this.build.cli, ...args, '--url', this.directUrl]
    return (await promisify(execFile)(process.execPath, all, { timeout: 120_000 })).stdout
  }

  /** Starts nodes as members of the cluster, or the only node as a standalone broker. */
  async start(
    flags: readonly string[] = [],
    nodes: readonly BrokerNode[] = this.nodes,
  ): Promise<void> {
    if (this.nodes.length === 1) return this.launch(flags)
    const peers = this.nodes.map(node => `${node.name}=ws://127.0.0.1:${node.peerPort}`).join()
    const shared = ['--peers', peers, '--cluster-secret-file', join(this.directory, 'secret')]
    await Promise.all(
      nodes.map(node => this.launch(['--node', node.name, ...shared, ...flags], node)),
    )
  }

  /** Starts one broker without the flags of a cluster. */
  async launch(flags: readonly string[], node: BrokerNode = this.nodes[0]): Promise<void> {
    const args = [
      '--sql',
      '--sql-timeout-ms=150000',
      `--advertised-url=${new URL(node.proxy.url).origin}`,
      `--zookeeper-port=${node.zookeeperPort}`,
      `--proof-key-file=${join(this.directory, 'proof.key')}`,
      ...flags,
    ]
    const { data, port } = node
    const broker = await launchBroker({ cli: this.build.cli, data, port, args, env: fakeS3Env })
    this.running.set(node, broker)
    this.launched.push(broker)
  }

  /** Clients cannot reach these nodes again until {@link admitClients}. */
  async stop(
    signal: NodeJS.Signals = 'SIGKILL',
    nodes: readonly BrokerNode[] = this.nodes,
  ): Promise<void> {
    const { client } = this
    this.client = undefined
    await (await client)?.close({ timeoutMs: 1000 })
    await Promise.all(nodes.map(async node => this.running.get(node)?.kill(signal)))
    for (const node of nodes) {
      this.running.delete(node)
      node.proxy.cut()
      node.zookeeperProxy.cut()
    }
  }

  /**
   * Lets clients reach the running nodes. The others refuse connections, as a dead broker does: kafkajs keeps its
   * metadata and coordinator for as long as their address accepts connections.
   */
  async admitClients(): Promise<void> {
    for (const proxy of this.proxies) proxy.restore()
    const down = this.nodes.filter(node => !this.running.has(node))
    await Promise.all(down.flatMap(node => [node.proxy.close(), node.zookeeperProxy.close()]))
  }

  /** Kills the brokers, and deletes their data directories. */
  async destroy(nodes: readonly BrokerNode[] = this.nodes): Promise<void> {
    await this.stop('SIGKILL', nodes)
    for (const { data } of nodes) await rm(data, { recursive: true, force: true })
  }

  /** Copies all data directories at one moment, like a snapshot of the file system. */
  async takeImages(): Promise<void> {
    for (const broker of this.running.values()) pauseProcess(broker.child)
    const filter = (path: string): boolean => !basename(path).startsWith('LOCK')
    for (const { data } of this.nodes) await cp(data, `${data}.image`, { recursive: true, filter })
    for (const broker of this.running.values()) broker.child.kill('SIGCONT')
  }

  /** Restores the images of stopped nodes. An existing `ORIGIN` stays, so its directory does not count as a copy. */
  async restoreImages(nodes: readonly BrokerNode[] = this.nodes): Promise<void> {
    for (const { data } of nodes) {
      await mkdir(data, { recursive: true })
      for (const name of await readdir(data)) {
        if (name !== 'ORIGIN') await rm(join(data, name), { recursive: true })
      }
      await cp(`${data}.image`, data, { recursive: true, force: false })
    }
  }

  async close(): Promise<void> {
    await this.stop()
    await Promise.all([this.s3.close(), ...this.proxies.map(proxy => proxy.close())])
  }
}

async function createNode(directory: string, name: string): Promise<BrokerNode> {
  const [port, peerPort, zookeeperPort] = await Promise.all([freePort(), freePort(), freePort()])
  const proxy = await TcpProxy.start(port)
  const zookeeperProxy = await TcpProxy.start(zookeeperPort)
  return { name, data: join(directory, name), port, peerPort, zookeeperPort, proxy, zookeeperProxy }
}
