// An auditor of a verifiable topic. Each signed checkpoint and each tile must match the Merkle tree of the acknowledged
// records, a tree must never shrink, and in the end it must cover all records although retention deletes them.

import { createPrivateKey } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { applications } from '../../../broker/applications/index.ts'
import { extendTree } from '../../../broker/applications/verifiable/extend-tree.ts'
import { verifiable, verifiableWith } from '../../../broker/applications/verifiable/index.ts'
import {
  type Checkpoint,
  isSignedBy,
  parseCheckpoint,
  parseVerifierKey,
} from '../../../broker/applications/verifiable/tlog/checkpoint.ts'
import { entryOf } from '../../../broker/applications/verifiable/tlog/entries.ts'
import {
  type Hash,
  leafHash,
  nodeHash,
  sha256,
} from '../../../broker/applications/verifiable/tlog/merkle.ts'
import { latin1Of } from '../../../broker/core/batches/latin1.ts'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import type { RunResult } from '../log-scenario.ts'
import { cleaningSettings } from '../sim-broker.ts'
import { check, checkEqual } from './checks.ts'
import { nameOf, RecordModel } from './record-model.ts'
import type { Response, TopicPartition } from './responses.ts'
import { repeat, ServiceClient } from './service-client.ts'
import { type ServiceCluster, simulateServices, type Workload } from './service-cluster.ts'

/** A fixed Ed25519 key in PKCS #8, because the public key is part of the state. */
const signingKey = Buffer.from(`302e020100300506032b657004220420${'01'.repeat(32)}`, 'hex')

const withoutThread = verifiableWith(broker => ({
  hash: async request => {
    const result = extendTree({ ...request, frontier: structuredClone(request.frontier) })
    await broker.clock.sleep(broker.random.next() * 20)
    return result
  },
  stop: () => {},
}))

export function verifiableScenario(seed: number): Promise<RunResult> {
  return withDirectory(path => {
    const key = createPrivateKey({ key: signingKey, format: 'der', type: 'pkcs8' })
    writeFileSync(join(path, 'proof.key'), key.export({ format: 'pem', type: 'pkcs8' }), {
      mode: 0o600,
    })
    return simulateServices(seed, {
      settings: cleaningSettings,
      directory: { path, copyId: seed % 2 === 0 ? undefined : 'copy' },
      applications: applications.map(each => (each === verifiable ? withoutThread : each)),
      hasLaggingBroker: seed % 4 < 2,
      workload: cluster => new Auditor(cluster),
    })
  })
}

class Auditor implements Workload {
  readonly clients = [
    () => this.model.write(80),
    () => repeat(this.cluster, 150, () => this.step()),
  ]
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly model: RecordModel
  private readonly latest = new Map<TopicPartition, Checkpoint>()

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster, { waitsForOutcome: true })
    const config = { [verifiableConfigKey]: 'true', 'retention.bytes': '300B' }
    this.model = new RecordModel(cluster, [{ topic: 'audited', partitions: 2, config }])
  }

  setUp(): Promise<void> {
    return this.model.createTopics()
  }

  async verify(): Promise<void> {
    const { cluster, model } = this
    await model.verify()
    for (const partition of model.partitions) {
      while ((await this.audit('fetchCheckpoint', partition)) < model.of(partition).length) {
        await cluster.clock.sleep(200)
      }
    }
  }

  private async step(): Promise<void> {
    const { rng } = this.cluster
    await this.audit(
      rng.chance(0.2) ? 'resetOrigin' : 'fetchCheckpoint',
      rng.pick(this.model.partitions),
    )
  }

  /** @returns the size of the tree */
  private async audit(
    op: 'fetchCheckpoint' | 'resetOrigin',
    partition: TopicPartition,
  ): Promise<number> {
    const { client, model } = this
    const name = `the tree of ${nameOf(partition)}`
    const checkpoint = verified(await client.write(op, { ...partition }))
    const { origin, size, root } = checkpoint
    const previous = this.latest.get(partition)
    this.latest.set(partition, checkpoint)
    if (previous !== undefined) {
      check(size >= previous.size, `${name} shrank from ${previous.size} to ${size} at ${op}`)
      checkEqual(
        `whether ${op} changed the origin`,
        origin !== previous.origin,
        op === 'resetOrigin',
      )
    }
    model.defer(() =>
      check(
        root === merkleRoot(this.leaves(partition, size)),
        `${name} has a wrong root at size ${size}`,
      ),
    )
    if (size === 0) return size
    const width = Math.min(size, 256)
    const { data } = await client.read('fetchTile', { ...partition, level: 0, index: 0, width })
    model.defer(() =>
      check(latin1Of(data) === this.leaves(partition, width).join(''), `${name} has a wrong tile`),
    )
    return size
  }

  private leaves(partition: TopicPartition, size: number): readonly Hash[] {
    return this.model
      .of(partition)
      .slice(0, size)
      .map(({ key, value, timestamp }) =>
        leafHash(
          entryOf({ key: Buffer.from(key), value: Buffer.from(value), timestamp, headers: [] }),
        ),
      )
  }
}

function verified(response: Response<'fetchCheckpoint'>): Checkpoint {
  const [checkpoint, key] = [parseCheckpoint(response.checkpoint), parseVerifierKey(response.key)]
  check(checkpoint !== undefined && key !== undefined, 'a checkpoint is malformed')
  check(isSignedBy(response.checkpoint, key), 'a checkpoint has a wrong signature')
  return checkpoint
}

/** The recursive definition of RFC 6962, 2.1, whereas the broker extends a frontier. */
function merkleRoot(leaves: readonly Hash[]): Hash {
  if (leaves.length <= 1) return leaves[0] ?? sha256(new Uint8Array())
  const split = 2 ** Math.floor(Math.log2(leaves.length - 1))
  return nodeHash(merkleRoot(leaves.slice(0, split)), merkleRoot(leaves.slice(split)))
}
