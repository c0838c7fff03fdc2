// The history window and snapshots of the past, on a standalone broker or a cluster. The log is compacted, relocated,
// trimmed, switched, tiered and erased, while the window changes and space runs short.
//
// - A past that is read equals the state that the brokers had then. Anything else must be HISTORY_UNAVAILABLE.
// - Each moment inside the window can be restored, unless a finding says otherwise.
// - Erasure keeps its deadline, and the log is trimmed once the window has passed.

import { commonWorkload as kafkaWorkload } from '../kafka/kafka-scenarios.ts'
import { runProducer } from '../kafka/producer.ts'
import { RecordModel as KafkaModel } from '../kafka/record-model.ts'
import { TransactionalProducer } from '../kafka/transactional-producer.ts'
import { machineOf } from '../keyed-client.ts'
import type { RunResult } from '../log-scenario.ts'
import { check } from '../service/checks.ts'
import { RecordModel } from '../service/record-model.ts'
import { repeat, ServiceClient, writeErrors } from '../service/service-client.ts'
import { type ServiceCluster, type Workload } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'
import { Rng } from '../world.ts'
import { eraseIntervalMs, simulateHistory, type Variant } from './history-cluster.ts'
import { Mistakes } from './mistakes.ts'
import { checkRecords } from './past-checks.ts'
import { PastReader } from './past-reader.ts'
import { PastStates } from './past-states.ts'
import { WindowOperator } from './window-operator.ts'

const compaction = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
const topics = [
  { topic: 'plain', partitions: 1 },
  { topic: 'retained', partitions: 2, config: { 'retention.bytes': '300B' } },
  { topic: 'keyed', partitions: 1, config: compaction },
]
const table = { topic: 'table', partitions: 1, config: { ...compaction, 'logloom.table': 'true' } }
const windowsMs = [0, 1000, 3000, 3000, eraseIntervalMs / 2, eraseIntervalMs / 2]
const finalWindowMs = 3000
/** What the periodic checks, a checkpoint and a trim may add to a deadline, on slow disks and a lossy network. */
const slackMs = 20_000
const watermark = 50_000

export function historyScenario(seed: number): Promise<RunResult> {
  const rng = new Rng(seed)
  const variant: Variant = {
    isStandalone: seed % 2 === 1,
    isTiered: rng.chance(0.3),
    erases: rng.chance(0.4),
    forcesTrims: rng.chance(0.3),
    appendsInFlightMax: rng.pick([1, 1, 4]),
  }
  return simulateHistory(seed, variant, cluster => new History(cluster, variant))
}

class History implements Workload {
  readonly clients: Workload['clients']
  readonly verifyMs = 120_000
  private readonly cluster: ServiceCluster
  private readonly variant: Variant
  private readonly client: ServiceClient
  private readonly model: RecordModel
  private readonly kafka = new KafkaModel()
  private readonly mistakes: Mistakes
  private readonly states: PastStates
  private readonly window: WindowOperator
  private readonly reader: PastReader

  constructor(cluster: ServiceCluster, variant: Variant) {
    const { rng } = cluster
    this.cluster = cluster
    this.variant = variant
    this.client = new ServiceClient(cluster, { waitsForOutcome: true })
    this.model = new RecordModel(cluster, variant.forcesTrims ? topics : [...topics, table])
    this.mistakes = new Mistakes(cluster)
    this.states = new PastStates(cluster.world)
    this.window = new WindowOperator(cluster)
    this.reader = new PastReader(cluster, this.states, this.window)
    this.clients = [
      () => this.model.write(500),
      () => new TransactionalProducer(cluster, this.kafka, 'writer', rng.chance(0.5)).run(),
      ...(rng.chance(0.2) ? [() => runProducer(cluster, this.kafka)] : []),
      ...this.mistakes.clients,
      () => repeat(cluster, 6000, () => this.window.set(rng.pick(windowsMs))),
      () => repeat(cluster, 700, () => this.operate()),
    ]
  }

  onStart(node: ServiceNode): void {
    kafkaWorkload(this.cluster).onStart?.(node)
    this.window.observeTrims(node)
    this.window.observePoints(node)
    this.states.observe(machineOf(node.broker))
  }

  async setUp(): Promise<void> {
    await Promise.all([this.model.createTopics(), kafkaWorkload(this.cluster).setUp?.()])
    await Promise.all([this.mistakes.setUp(), this.window.set(this.cluster.rng.pick(windowsMs))])
  }

  async faults(): Promise<void> {
    const { cluster, window } = this
    const { clock, rng } = cluster
    for (let rounds = 4 + rng.int(4); rounds > 0; rounds--) {
      await clock.latency(2500)
      if (rng.chance(0.12)) await this.limitSpace()
      else if (rng.chance(0.1)) await cluster.rebuildState()
      else if (rng.chance(0.06)) this.jumpClocks()
      else await cluster.injectFault()
      window.observeClocks()
    }
  }

  async verify(): Promise<void> {
    const { client, cluster, model, mistakes, reader, window } = this
    cluster.count(this.variant.isStandalone ? 'standalone' : 'cluster')
    await model.verify()
    await window.set(finalWindowMs)
    while (!cluster.states.has('opened the past before deleteTopic')) {
      await client.command('deleteTopic', { topic: await mistakes.createTopic(client, 2, 10) })
      await reader.openEvent()
    }
    if (this.variant.isTiered && !this.variant.erases) await this.verifyTiering()
    // A broker that doubts its clock deletes nothing by age.
    if (window.skewMs === 0) await (this.variant.erases ? this.verifyErasure() : this.verifyTrim())
    await this.verifyCut()
    const isModeled = (topic: string): boolean =>
      model.partitions.some(each => each.topic === topic)
    for (const past of reader.pasts) {
      checkRecords(past, {
        recordsOf: each =>
          isModeled(each.topic) ? model.of(each) : mistakes.records.get(each.topic),
        kafka: this.kafka,
      })
    }
  }

  /** These run one after another, because a forced trim would delete the records of an open past. */
  private async operate(): Promise<void> {
    const { client, cluster, reader } = this
    const { rng } = cluster
    const step = rng.pick(['position', 'position', 'time', 'event', 'event', 'trim'] as const)
    if (step === 'position') await reader.openPosition()
    else if (step === 'time') await reader.openTime()
    else if (step === 'event') await reader.openEvent()
    else {
      const { broker } = await cluster.pick()
      const force = this.variant.forcesTrims && rng.chance(0.7)
      const lsn = force ? rng.int(broker.applied / 2) : broker['engine'].liveBatches.lowestSeen
      const fields = { lsn, force, cutHistory: rng.chance(0.3) }
      const connection = await client.connect()
      await client.once(connection, 'trimLog', fields, [...writeErrors, 'TRIM_BLOCKED'])
    }
  }

  private async limitSpace(): Promise<void> {
    const { cluster, variant } = this
    const available = cluster.rng.pick([-0.25, 0.5, 1.9, 2.05]) * watermark
    cluster.count('fault: low space')
    this.window.hasLackedSpace = true
    variant.space = { name: 'the disk', watermark, available }
    await cluster.clock.latency(3000)
    variant.space = undefined
  }

  /** All clocks jump together, so no majority contradicts them. */
  private jumpClocks(): void {
    const { count, machines, rng } = this.cluster
    const ms = rng.pick([-1, 1, 1]) * 3_600_000
    count('fault: all clocks jump')
    for (const node of machines.nodes) node.wallMs += ms
  }

  /** An open snapshot of the past must not delay it either. */
  private async verifyErasure(): Promise<void> {
    const { client, cluster, mistakes, reader, variant } = this
    const { clock, count, rng, strict } = cluster
    const { position } = await client.read('snapshot')
    const isErased = (): boolean => this.trimPoint >= position
    const erased = strict.until('erasure', eraseIntervalMs + slackMs, isErased)
    erased.catch(error => cluster.world.fail(error))
    if (rng.chance(0.3)) {
      const fields = { asOf: { position }, topics: [], holdMs: 60_000 }
      const rejections = ['HISTORY_UNAVAILABLE', 'LIMIT_EXCEEDED'] as const
      if (await client.tryWrite('openPastSnapshot', fields, rejections))
        count('erased during a restore')
      return erased
    }
    // A late erasure cuts the window. It is late after the faults, on a slow cluster, and with slow checkpoints: it
    // starts two windows before the deadline, and may wait for its trim's checkpoint and for two restore points.
    await clock.sleep(finalWindowMs + 2000)
    reader.mayBeCut = !variant.isStandalone || 3 * this.window.pointMs > 2 * finalWindowMs
    while (!isErased()) {
      await mistakes.createTopic(client, 1, 10)
      await clock.latency(1500)
      await reader.openPosition()
    }
    count('erased in time')
  }

  /** Live records keep the start of the log, so tiering deletes later segments once the window no longer needs them. */
  private async verifyTiering(): Promise<void> {
    const { client, cluster, mistakes, reader } = this
    await mistakes.createTopic(client, 60, 1000)
    for (const end = cluster.clock.now() + 20_000; cluster.clock.now() < end; ) {
      const topic = await mistakes.createTopic(client, 2, 10)
      await cluster.clock.latency(2000)
      await client.command('deleteTopic', { topic })
      await reader.openPosition()
    }
  }

  private async verifyTrim(): Promise<void> {
    const { client, cluster, mistakes } = this
    const { topics: all } = await client.read('listTopics')
    const { position } = await client.read('snapshot')
    const names = [...all.map(({ topic }) => topic), await mistakes.createTopic(client, 20, 1000)]
    for (const topic of names) await client.command('deleteTopic', { topic })
    // The next restore point is due within the window's length, and must then become older than the window.
    const boundMs = 2 * (finalWindowMs + slackMs)
    await cluster.strict.until(
      'the trim after the window',
      boundMs,
      () => this.trimPoint >= position,
    )
    cluster.count('trimmed after the window')
  }

  /** An operator can trim the log at once, whatever the window needs. */
  private async verifyCut(): Promise<void> {
    const { broker } = await this.cluster.pick()
    const lsn = await broker['engine'].liveBatches.lowest()
    const { trim } = await this.client.write('trimLog', { lsn, cutHistory: true })
    check(trim >= lsn, `a cut at position ${lsn} has trimmed the log only to ${trim}`)
  }

  private get trimPoint(): number {
    return this.cluster.machines.newestLog()?.trimPoint ?? 0
  }
}
