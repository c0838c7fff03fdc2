// Three complete nodes in this process, with authentication, on the clock of process-clock.ts.

import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { cp, rename, rm, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RunningBroker, StartBrokerOptions } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import {
  type NodeName,
  nodeNames,
  type ThreeNodes,
} from '../../support/broker/cluster/three-nodes.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'
import { skipTime } from './process-clock.ts'

export const adminToken = `lla_${randomBytes(32).toString('base64url')}`

/**
 * Sizes are scaled down to the workload, so that caches fill and the log is trimmed. All durations are the defaults.
 */
const settings: StartBrokerOptions = {
  authentication: 'required',
  zookeeperPort: 0,
  metricsPerPartition: true,
  tailCacheBytes: 64 << 10,
  reclaimBytesMin: 16 << 10,
  // The default window would keep the deleted records for an hour.
  historyMs: 0,
  logCleanerTailBytes: 0,
}

/** Shorter than the timeouts between nodes. */
const stepMs = 250
const stepsMax = 600

export class AgingCluster {
  readonly nodes: ThreeNodes
  private readonly options = new Map<NodeName, StartBrokerOptions>()

  constructor(nodes: ThreeNodes) {
    this.nodes = nodes
  }

  async start(isVerbose: boolean): Promise<void> {
    const adminTokenFile = join(this.nodes.root, 'admin.token')
    const proofKeyFile = join(this.nodes.root, 'proof.key')
    await writeFile(adminTokenFile, adminToken, { mode: 0o600 })
    await writeFile(
      proofKeyFile,
      generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
      { mode: 0o600 },
    )
    for (const node of nodeNames) {
      const log = (fields: object, message: string): void => {
        if (isVerbose) console.error(node, message, JSON.stringify(fields))
      }
      const logger = { info: log, warn: log, error: log }
      const port = await freePort()
      this.options.set(node, { ...settings, adminTokenFile, proofKeyFile, logger, port })
    }
    await this.nodes.startAll(node => this.options.get(node) ?? {})
  }

  node(name: NodeName): RunningBroker {
    return this.nodes.running.get(name) as RunningBroker
  }

  async restart(node: NodeName, { fromCopy }: { readonly fromCopy: boolean }): Promise<void> {
    await this.nodes.stop(node)
    if (fromCopy) {
      const data = this.nodes.data(node)
      await cp(data, `${data}.copy`, { recursive: true })
      await rm(data, { recursive: true })
      await rename(`${data}.copy`, data)
    }
    await this.nodes.start(node, this.options.get(node))
  }

  /** Skips `ms`, then lets a few seconds pass in small steps, and more until all nodes are healthy. */
  async advance(ms: number): Promise<void> {
    // A disk request would seem to hang for the whole time.
    await until(() => !process.getActiveResourcesInfo().some(type => /^FSReq|CloseReq/.test(type)))
    skipTime(ms)
    for (let step = 0; step < 12 || this.problems().length > 0; step++) {
      if (step === stepsMax)
        throw new Error(`the cluster stays unhealthy: ${this.problems().join()}`)
      await sleep(step < 12 ? 5 : 50)
      await this.sync()
      skipTime(stepMs)
    }
  }

  async sync(): Promise<void> {
    await Promise.all(nodeNames.map(node => this.node(node).broker.sync()))
  }

  /** A GET, or a POST of JSON, on a new connection. @throws unless it succeeds */
  async http(node: NodeName, path: string, body?: unknown, more: object = {}): Promise<string> {
    const method = body === undefined ? 'GET' : 'POST'
    const headers = {
      authorization: `Bearer ${adminToken}`,
      'content-type': 'application/json',
      ...more,
    }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(httpUrl(this.node(node), path), { method, headers, agent: false }, resolve)
        .on('error', reject)
        .end(JSON.stringify(body))
    })
    const content = await text(response)
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${method} ${path}: ${content}`)
    return content
  }

  /** The workload's groups read nothing, so their records expire. */
  private problems(): readonly string[] {
    return nodeNames
      .flatMap(node => this.node(node).broker.health().findings)
      .flatMap(({ code, text }) => (code === 'GROUP_RECORDS_EXPIRED' ? [] : text))
  }
}
