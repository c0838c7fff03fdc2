// The clients of one site: producers, a reader, and an administrator who deletes old records so that the cleaner trims
// and relocates. They stay with their site after a promotion.

import type { Broker } from '../../../broker/broker.ts'
import { produceCommand } from '../broker-clients.ts'
import { brokerErrors } from '../broker-errors.ts'
import { proposeErrors } from '../expected-errors.ts'
import { check } from '../service/checks.ts'
import type { Process, World } from '../world.ts'
import { type History, partitions, topicName } from './history.ts'
import type { Site } from './site.ts'

/** Its old records are deleted. The other partition keeps all, so they are relocated. */
const shortLived = 1
const responseTimeoutMs = 1000

export class SiteClients {
  /** While false, they send nothing. */
  isActive = true
  acked = 0
  private readonly world: World
  private readonly driver: Process
  private readonly history: History
  private readonly site: Site

  constructor(world: World, driver: Process, history: History, site: Site) {
    this.world = world
    this.driver = driver
    this.history = history
    this.site = site
  }

  /** They run until the site is destroyed. */
  async start(): Promise<void> {
    const create = { topic: topicName, partitions, config: {}, ifNotExists: true }
    const decision = await this.site.retry('create', proposeErrors, broker =>
      broker.propose({ type: 'createTopic', ...create }),
    )
    const topicId = Number(decision.ok && decision.result?.topicId)
    for (const partition of [0, shortLived, shortLived])
      this.repeat(partition === 0 ? 800 : 200, proposeErrors, broker =>
        this.produce(broker, topicId, partition),
      )
    this.repeat(500, brokerErrors.staleRead, broker => this.read(broker))
    this.repeat(800, proposeErrors, broker => this.deleteRecords(broker, topicId))
  }

  private repeat(
    pauseMsMax: number,
    codes: readonly (string | number)[],
    work: (broker: Broker) => Promise<unknown>,
  ): void {
    const { driver, site } = this
    const run = async (): Promise<void> => {
      while (!site.isDestroyed) {
        await driver.latency(pauseMsMax)
        // A response after the timeout still counts.
        if (this.isActive)
          await Promise.race([site.use('client', codes, work), driver.sleep(responseTimeoutMs)])
      }
    }
    run().catch(error => this.world.fail(error))
  }

  private async produce(broker: Broker, topicId: number, partition: number): Promise<true> {
    const value = this.world.rng.hex(6)
    const decision = await broker.propose(produceCommand(topicId, partition, value, 0, 0))
    check(decision.ok, `${value} was rejected`)
    if (!decision.ok) return true
    const offset = decision.offsets?.[0]?.offset ?? -1
    this.history.see(this.site, { partition, offset, lsn: decision.lsn, value })
    this.acked++
    return true
  }

  private async read(broker: Broker): Promise<true> {
    this.history.seePosition(this.site, broker.snapshotPosition)
    const partition = this.world.rng.int(partitions)
    const next = broker.topicByName(topicName)?.partitions[partition]?.next ?? 0
    await this.history.read(this.site, broker, partition, Math.max(0, next - 5))
    return true
  }

  private async deleteRecords(broker: Broker, topicId: number): Promise<true> {
    const { deletedBelow } = this.history
    const next = broker.topicByName(topicName)?.partitions[shortLived]?.next ?? 0
    const before = next - this.world.rng.int(10)
    if (before <= (deletedBelow[shortLived] ?? 0)) return true
    deletedBelow[shortLived] = before
    await broker.propose({ type: 'deleteRecords', topicId, partition: shortLived, before })
    return true
  }
}
