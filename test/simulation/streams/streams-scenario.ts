// Streams through the protocol, with cleaning, clock jumps, snapshots and rebuilt states. stream-model.ts has the
// checks.
//
//   faults ── clocks are synchronized ── short TTLs expire ── read and remove the rest ── restore ── remove ── no rows

import { leaseState } from '../../../broker/applications/leases/state/lease-machine.ts'
import { streamState } from '../../../broker/applications/streams/state/stream-machine.ts'
import type { ApplicationHost } from '../../../broker/core/state/application.ts'
import { isStreamTopic, streamTopic } from '../../../wire/streams.ts'
import { healMs } from '../cluster-scenario.ts'
import type { RunResult } from '../log-scenario.ts'
import { isLowered } from '../lowered-limits.ts'
import { check, checkEqual, checkFields } from '../service/checks.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import { type ServiceCluster, simulateServices, type Workload } from '../service/service-cluster.ts'
import { type Archive, restoreSnapshot, takeSnapshot } from '../service/snapshot-client.ts'
import { cleaningSettings } from '../sim-broker.ts'
import { attachWriters, expectNoLeases, failDeadWriter } from './piping-writers.ts'
import {
  checkEnd,
  closeAndDelete,
  closeStream,
  createWithContent,
  deleteStream,
  follow,
  longTtlMs,
  type StreamRef,
  StreamWriter,
  shortTtlMsMax,
  subscriber,
} from './stream-clients.ts'
import { isVisible, lastVersion, observingApply, StreamHistory } from './stream-history.ts'
import { StreamModel } from './stream-model.ts'

export function streamsScenario(seed: number): Promise<RunResult> {
  let streams: Streams | undefined
  return observingApply(
    machine => streams?.history.observe(machine),
    () =>
      simulateServices(seed, {
        // Brokers follow each clock jump. The default retention would trim any other topic at once.
        settings: { ...cleaningSettings, clockJumpMaxMs: 72_000_000, logRetentionBytes: 1 },
        hasLaggingBroker: seed % 4 < 2,
        workload: cluster => (streams = new Streams(cluster)),
      }),
  )
}

class Streams implements Workload {
  readonly clients = [
    ...['w1', 'w2', 'w3'].map(id => () => new StreamWriter(this.cluster, this.model, id).run()),
    () => createWithContent(this.cluster, this.model),
    () => attachWriters(this.cluster, this.model),
    () => closeAndDelete(this.cluster, this.model),
    () => subscriber(this.cluster, this.model),
    () => subscriber(this.cluster, this.model),
    () => this.backUp(),
  ]
  readonly history = new StreamHistory(() => this.cluster.clock.wall() + this.highestSkewMs)
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  private readonly model: StreamModel
  private highestSkewMs = 0
  private archive: Archive | undefined

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
    this.model = new StreamModel(cluster, this.history)
  }

  async setUp(): Promise<void> {
    const { cluster, client } = this
    // `restoreSnapshot` probes the archive's first topic, which must be an ordinary one.
    await client.write('createTopic', { topic: 'plain', partitions: 1, ifNotExists: true })
    while (cluster.nodes.length < cluster.machines.nodes.length) await cluster.clock.sleep(20)
  }

  async faults(): Promise<void> {
    const { cluster } = this
    const { clock, machines, rng } = cluster
    for (let rounds = 4 + rng.int(4); rounds > 0; rounds--) {
      await clock.sleep(50 + rng.next() * 600)
      if (rng.chance(0.2)) rng.pick(machines.nodes).wallMs += rng.pick([-500, 500, 2 * longTtlMs])
      this.noteSkew()
      await (rng.chance(0.15) ? cluster.rebuildState() : cluster.injectFault())
      this.noteSkew()
    }
    // Log time never goes back, so it would stand still until the slowest clock has caught up.
    for (const node of machines.nodes) node.wallMs = this.highestSkewMs
  }

  async verify(): Promise<void> {
    const { archive, cluster, model } = this
    check(archive !== undefined, 'no snapshot was taken')
    await this.waitForExpiry(shortTtlMsMax)
    await this.waitForWriterTimeouts()
    await cluster.rebuildState()
    await cluster.converge()
    await this.compareList()
    model.verifyAppends()
    for (const life of this.history.current.filter(each => isVisible(lastVersion(each))))
      await this.readToEnd(life, life.topicId)
    await this.restore(archive)
    // Each needs two new streams.
    if (!isLowered('streams.count') && !isLowered('streams.ids')) {
      await this.keepByReading()
      await failDeadWriter(cluster, model)
    }
    await this.expectNothingLeft()
    model.verifyHistory()
  }

  private noteSkew(): void {
    const skews = this.cluster.machines.nodes.map(({ wallMs }) => wallMs)
    this.highestSkewMs = Math.max(this.highestSkewMs, ...skews)
  }

  /** The pauses are long, because nothing expires during a snapshot. */
  private backUp(): Promise<void> {
    return repeat(this.cluster, 3000, async () => {
      this.archive = await takeSnapshot(this.cluster)
      this.model.checkArchive(this.archive)
    })
  }

  /** Waits until no stream is left that has at most this TTL. */
  private waitForExpiry(ttlMs: number): Promise<void> {
    return this.cluster.strict.until(`the expiry of TTLs up to ${ttlMs} ms`, healMs, () =>
      this.history.current.every(life => life.ttlMs > ttlMs || !isVisible(lastVersion(life))),
    )
  }

  /** The later checks need streams that do not change by themselves. */
  private waitForWriterTimeouts(): Promise<void> {
    return this.cluster.strict.until('the timeouts of writers', healMs, () =>
      this.cluster.nodes.every(
        ({ broker }) =>
          broker.machineOf(leaseState).size === 0 &&
          broker.machineOf(streamState).rows.firstExpiredLease() === undefined,
      ),
    )
  }

  /** Moves all clocks forward, and waits until log time has followed. */
  private async advanceClocks(ms: number): Promise<void> {
    const { clock, machines, strict } = this.cluster
    for (const node of machines.nodes) node.wallMs += ms
    this.noteSkew()
    const time = clock.wall() + this.highestSkewMs
    await strict.until('log time', healMs, () => this.history.logTime >= time)
  }

  private async compareList(): Promise<void> {
    const expected = this.history
      .at(Infinity)
      .map(({ stream, topicId, state, end }) => ({ stream, topicId, state, endOffset: end }))
    checkFields('listStreams', (await this.client.read('listStreams'))['streams'], expected)
  }

  /**
   * Closes or deletes a stream while it has a subscriber, which must then end.
   * `sourceId` is the stream that its values were written to.
   */
  private async readToEnd(target: StreamRef, sourceId: number): Promise<void> {
    const { client, cluster, model } = this
    const end = cluster.rng.chance(0.7) ? closeStream : deleteStream
    let ending: Promise<void> | undefined
    await follow(cluster, new ServiceClient(cluster), target, {
      onSubscribed: () => {
        ending ??= end(client, model, target)
      },
      onRead: (from, to, items) => model.checkRead(sourceId, from, to, items),
      onEnd: (code, offset) => checkEnd(model, target, code, offset),
      isDone: () => false,
    })
    await ending
  }

  /** Replaces all streams with those of the archive. */
  private async restore(archive: Archive): Promise<void> {
    const { client, cluster, history } = this
    // A stream whose creator failed keeps its name until it times out.
    await this.advanceClocks(2 * longTtlMs)
    await this.waitForExpiry(longTtlMs)
    await this.deleteAll()
    await client.command('deleteTopic', { topic: 'plain' })
    const lastId = Math.max(0, ...history.lives.keys())
    await restoreSnapshot(cluster, archive, 'restored', '')
    const restored = [...history.lives.values()].filter(({ topicId }) => topicId > lastId)
    for (const { stream, topicId, state, end, ttlMs, hasPipe } of history.at(archive.position)) {
      const copy = restored.find(each => each.stream === stream)
      check(copy !== undefined, `${streamTopic(stream)} was not restored`)
      checkFields(
        `restored stream ${stream}`,
        { ...copy, ...copy.versions[0] },
        { state: state === 'open' && hasPipe ? 'failed' : state, end, ttlMs },
      )
      // The others must expire without ever being used.
      if (cluster.rng.chance(0.5)) await this.readToEnd(copy, topicId)
      cluster.count('stream restored')
    }
  }

  /** Creates two streams with the same TTL. Only the one that is read must outlive it. */
  private async keepByReading(): Promise<void> {
    const { client, cluster, history } = this
    const create = async (stream: string): Promise<number> =>
      Number(
        (await client.write('createStream', { stream, ttlMs: longTtlMs, ifNotExists: true }))[
          'topicId'
        ],
      )
    const [read, idle] = [await create('read'), await create('idle')]
    await this.advanceClocks(0.7 * longTtlMs)
    await cluster.converge()
    await client.read('subscribe', { topic: '/read', partition: 0, from: 0, credit: 1 })
    await this.advanceClocks(0.6 * longTtlMs)
    const stateOf = (topicId: number): string => lastVersion(history.of(topicId)).state
    await cluster.strict.until('the idle stream', healMs, () => stateOf(idle) === 'deleted')
    checkEqual('the stream that was read', stateOf(read), 'open')
    await this.advanceClocks(2 * longTtlMs)
    await this.waitForExpiry(longTtlMs)
  }

  private async deleteAll(): Promise<void> {
    const { client, cluster, history, model } = this
    for (const life of history.current)
      if (isVisible(lastVersion(life))) await deleteStream(client, model, life)
    await cluster.strict.until('incomplete streams', healMs, () => history.current.length === 0)
  }

  private async expectNothingLeft(): Promise<void> {
    const { cluster } = this
    await this.deleteAll()
    // A stream that was deleted during a snapshot stays until the maintenance leader expires it.
    await cluster.strict.until('the removal of deleted streams', healMs, () =>
      cluster.nodes.every(
        ({ broker }) => broker.machineOf(streamState).rows.due(0, 1).length === 0,
      ),
    )
    await cluster.converge()
    expectNoLeases(cluster)
    for (const { name, broker } of cluster.nodes) {
      const host: ApplicationHost = Reflect.get(broker.machineOf(streamState), 'host')
      const topics = [...host.topics.byId.values()].filter(topic => isStreamTopic(topic.name))
      checkEqual(`the stream topics on ${name}`, topics.length, 0)
      checkEqual(
        `the stream rows on ${name}`,
        host.rows.range({ from: new Uint8Array(), limit: 1 }),
        [],
      )
      checkEqual(
        `the streams that count toward quotas on ${name}`,
        broker.managedTopics.countOf(undefined),
        0,
      )
    }
  }
}
