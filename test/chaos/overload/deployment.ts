// The configurations that the cases run on. Each creates the fixture once, and its brokers start from a copy of that
// data. The broker under test sees a memory limit of 512 MiB and has half of that as its heap, as in a container.

import { generateKeyPairSync } from 'node:crypto'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeEnv } from '../../../broker/cli/start/node-flags.ts'
import { DirectoryOrigin } from '../../../broker/core/host/directory-origin.ts'
import { freePorts } from '../../harness/free-port.ts'
import { withParent } from '../../harness/processes.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { removeDirectory } from '../../support/temp-directory.ts'
import { createFixture, type Fixture } from './fixture.ts'
import { principal } from './names.ts'
import type { Target } from './protocol.ts'
import { cluster } from './protocols/peer.ts'
import { SmallBroker } from './small-broker.ts'

/** Only `open` requires no authentication. In a `cluster`, the test takes the place of the third node. */
export type DeploymentKind = 'standalone' | 'open' | 'cluster'

const container = {
  env: { ...nodeEnv, NODE_OPTIONS: '--max-old-space-size=256' },
  preload: [withParent, 'data:text/javascript,process.constrainedMemory=()=>2**29'],
}

export class Deployment {
  private readonly cli: string
  private readonly directory: string
  readonly kind: DeploymentKind
  private ports: readonly number[] = []
  private fixture: Fixture | undefined

  /** `cli` is the path of `logloom.cjs`. */
  constructor(cli: string, parent: string, kind: DeploymentKind) {
    this.cli = cli
    this.directory = join(parent, kind)
    this.kind = kind
  }

  async start(): Promise<SmallBroker> {
    this.fixture ??= await this.createTemplate()
    const data = join(this.directory, 'data')
    await removeDirectory(data)
    cpSync(join(this.directory, 'template'), data, { recursive: true })
    const nodes = cluster.nodes.slice(0, -1)
    // Nodes that notice that they are copies would wait for the third one.
    for (const node of this.kind === 'cluster' ? nodes : [])
      new DirectoryOrigin(join(data, node)).claim(false, { isCache: true })
    const processes = await this.launch(data, nodes, this.kind !== 'open')
    return new SmallBroker(
      processes,
      { ...this.adminTarget(), ...this.fixture },
      this.adminTarget(),
    )
  }

  private async createTemplate(): Promise<Fixture> {
    mkdirSync(this.directory)
    const key = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
    writeFileSync(join(this.directory, 'proof.key'), key, { mode: 0o600 })
    this.ports = await freePorts(2 + cluster.nodes.length)
    const processes = await this.launch(join(this.directory, 'template'), cluster.nodes, true)
    try {
      return await createFixture(this.adminTarget())
    } finally {
      await Promise.all(processes.map(each => each.kill('SIGTERM')))
    }
  }

  private adminTarget(): Target & { readonly token: string } {
    const [port = 0, zookeeperPort = 0, peerPort = 0] = this.ports
    const token = readFileSync(join(this.directory, 'admin.token'), 'utf8').trim()
    return { port, zookeeperPort, peerPort, token, requiresToken: this.kind !== 'open' }
  }

  /** The first process is the broker under test. */
  private launch(
    data: string,
    nodes: readonly string[],
    isSecure: boolean,
  ): Promise<readonly BrokerProcess[]> {
    const [port = 0, zookeeperPort = 0, ...peerPorts] = this.ports
    const peers = cluster.nodes.map((node, i) => `${node}=ws://127.0.0.1:${peerPorts[i]}`).join()
    const isCluster = this.kind === 'cluster'
    const security = ['--authentication', 'required', '--super-users', principal]
    security.push('--admin-token-file', join(this.directory, 'admin.token'))
    const launchNode = (node: string, index: number): Promise<BrokerProcess> => {
      const args = ['--log-level', 'warn', ...(isSecure ? security : [])]
      args.push('--proof-key-file', join(this.directory, 'proof.key'))
      if (isCluster) args.push('--node', node, '--peers', peers, '--cluster-secret', cluster.secret)
      const options = { cli: this.cli, data: join(data, node), args, preload: [withParent] }
      if (index > 0) return startBrokerProcess(options)
      // All clients have the same address here, so a rate limit could not tell the well-behaved ones from the others.
      args.push('--handshakes-per-second-max', '100000')
      args.push('--sql', '--zookeeper-port', String(zookeeperPort))
      return startBrokerProcess({ ...options, port, ...container })
    }
    return Promise.all((isCluster ? nodes : nodes.slice(0, 1)).map(launchNode))
  }
}
