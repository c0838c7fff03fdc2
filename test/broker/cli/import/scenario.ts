// One migration from the Kafka model: followers that are killed, a cutover that must refuse, and then a cutover or a
// copy that must succeed. After SOURCE_CHANGED it follows the hint, and drops the topic.

import { expect } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import { ImportError } from '../../../../broker/cli/import/import-error.ts'
import { idleMs } from '../../../../broker/cli/import/migration.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { isTransient } from '../../../../loglets/kafka/errors.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { checkResult, type Readers } from './check-result.ts'
import { ImporterProcess, Killed } from './importer-process.ts'
import type { ModelCluster, ModelGroup } from './model-cluster.ts'
import { Scheduler } from './scheduler.ts'
import { activities, staleMsMax, Workload } from './workload.ts'
import type { World } from './world.ts'

export interface Fixture extends Readers {
  readonly connection: Connection
  readonly reach: (state: string) => void
}

const attemptsMax = 12

export class Scenario {
  private readonly fixture: Fixture
  private readonly world: World
  private readonly workload: Workload
  /** Whether Kafka truncates and recreates topics. */
  private readonly losesData: boolean
  private readonly seed: number

  constructor(seed: number, fixture: Fixture) {
    this.seed = seed
    const random = new FuzzRandom(seed)
    this.fixture = fixture
    this.world = {
      kafka: randomCluster(`s${seed}`, random),
      clock: new Scheduler(),
      random,
      reach: fixture.reach,
      storedEnds: new Map(),
      changed: new Set(),
      hasFaults: true,
    }
    this.workload = new Workload(this.world)
    this.losesData = random.oneIn(2)
  }

  async run(): Promise<void> {
    const { kafka, clock } = this.world
    const { client } = this.fixture
    await clock.run(this.migrate())
    await checkResult(this.fixture, kafka)
    for (const name of kafka.topics.keys()) await client.admin().deleteTopic(name)
  }

  private async migrate(): Promise<void> {
    const { random } = this.world
    this.workload.createTopic()
    await this.runUnobserved()
    for (let i = random.below(5); i > 0; i--) {
      await this.followUntilKilled()
      await this.runUnobserved()
    }
    if (random.oneIn(2)) await this.expectRefusal()
    const isCopy = random.oneIn(4)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      this.world.hasFaults = attempt < 3
      if (await (isCopy ? this.copy() : this.cutOver(attempt === 0))) return
    }
    throw new Error(`no success in ${attemptsMax} attempts`)
  }

  /** Kafka changes while no importer runs. */
  private async runUnobserved(): Promise<void> {
    const { workload, world } = this
    const { random, clock } = world
    if (random.oneIn(8)) workload.enableCompaction()
    for (let i = random.below(6); i > 0; i--) {
      for (let steps = random.below(25); steps > 0; steps--) workload.clientStep()
      for (let steps = random.below(4); steps > 0; steps--) workload.clusterStep()
      await clock.sleep(random.below(2000))
    }
    if (this.losesData && random.oneIn(2)) workload.truncate()
    if (this.losesData && random.oneIn(5)) workload.recreate()
    await clock.sleep(staleMsMax)
  }

  private async followUntilKilled(): Promise<void> {
    const { workload, world } = this
    const { random } = world
    const followers = Array.from({ length: 1 + random.below(2) }, () => this.start())
    for (const each of followers) each.requestsLeft = random.below(200)
    const errors = await this.during(
      () => {
        this.step()
        if (!this.losesData) return
        if (random.oneIn(30)) workload.truncate()
        if (random.oneIn(150)) workload.recreate()
      },
      Promise.all(followers.map(each => each.run(migration => migration.follow()))),
    )
    expect(errors).not.toContain(undefined)
    await this.recover(errors)
  }

  private async expectRefusal(): Promise<void> {
    const { workload, world, fixture } = this
    const activity = activities[this.seed % activities.length] as (typeof activities)[number]
    workload.stopClients()
    workload.sustain(activity)
    const error = await this.during(
      () => workload.sustain(activity),
      this.start().run(migration => migration.cutOver(idleMs + 1000)),
      400,
    )
    expect(error, `a cutover despite ${activity}`).toBeDefined()
    if (codeOf(error) === 'SOURCE_ACTIVE') world.reach(`refused for ${activity}`)
    else await this.recover([error])
    const visible = await this.paused(() => fixture.client.admin().listTopics())
    expect(visible.filter(({ topic }) => world.kafka.topics.has(topic))).toEqual([])
    workload.stopClients()
  }

  /** With `hasClients`, they stop while the cutover waits, and before it can consider Kafka idle. */
  private async cutOver(hasClients: boolean): Promise<boolean> {
    const { workload, world } = this
    const { random, clock } = world
    const stopAt = clock.now() + (hasClients ? random.below(idleMs / 2) : 0)
    clock.at(stopAt, () => workload.stopClients())
    const follower = random.oneIn(3) ? undefined : this.start()
    const step = (): void => {
      if (clock.now() < stopAt) this.step()
      else if (world.hasFaults && random.oneIn(10)) workload.clusterStep()
      else if (world.hasFaults && random.oneIn(40)) workload.moveCoordinator()
    }
    const followed = follower?.run(migration => migration.follow())
    const error = await this.during(
      step,
      this.startKillable().run(migration => migration.cutOver(60_000)),
    )
    if (follower !== undefined && error !== undefined) follower.requestsLeft = 0
    const followerError = await followed
    await clock.sleep(Math.max(0, stopAt - clock.now()))
    await this.recover([error, followerError])
    if (error === undefined) world.reach(follower ? 'cutover with a follower' : 'cutover')
    return error === undefined
  }

  /** Transactions and members remain. */
  private async copy(): Promise<boolean> {
    const { workload, world } = this
    await world.clock.sleep(staleMsMax)
    const error = await this.during(
      () => world.hasFaults && world.random.oneIn(4) && workload.clusterStep(),
      this.startKillable().run(migration => migration.copy()),
    )
    await this.recover([error])
    if (error === undefined && workload.targets.some(({ log }) => log.stable < log.end))
      world.reach('copy up to an open transaction')
    return error === undefined
  }

  /** Fails for an error without a cause in the model. Sometimes it drops nothing, so that the error must recur. */
  private async recover(errors: readonly unknown[]): Promise<void> {
    const { kafka, random, changed, storedEnds, reach } = this.world
    const topics = new Set<string>()
    for (const error of errors) {
      if (error === undefined || error instanceof Killed) continue
      const { message, hint = '' } = error as Partial<ImportError>
      // Without topic ids, lower epochs look like stale metadata, and are retried until the command gives up.
      const [, unidentified] = /^the topic (\S+) has fewer partitions/.exec(message ?? '') ?? []
      const topic =
        codeOf(error) === 'SOURCE_CHANGED'
          ? /--topic (\S+)/.exec(hint)?.[1]
          : kafka.version === '2.7' && unidentified
      // Its last attempt may have met another fault.
      if (!topic && kafka.version === '2.7' && changed.size > 0 && isTransient(error)) continue
      if (!topic || !changed.has(topic)) throw error
      topics.add(topic)
      reach(
        /truncated in Kafka to|was recreated|differs from its copy|tombstones/.exec(
          message ?? '',
        )?.[0] ?? 'other change',
      )
    }
    for (const topic of topics) {
      if (this.world.hasFaults && random.oneIn(3)) continue
      await this.paused(() => new HiddenTopic(this.fixture.connection, kafka.id, topic).drop())
      changed.delete(topic)
      for (const key of storedEnds.keys()) if (key.startsWith(`${topic}[`)) storedEnds.delete(key)
    }
  }

  private step(): void {
    const { workload, world } = this
    for (let steps = 1 + world.random.below(4); steps > 0; steps--) workload.clientStep()
    if (world.random.oneIn(4)) workload.clusterStep()
  }

  private start(): ImporterProcess {
    return new ImporterProcess(this.world, this.fixture.connection)
  }

  private startKillable(): ImporterProcess {
    const { random, hasFaults } = this.world
    const importer = this.start()
    if (hasFaults && random.oneIn(4)) importer.requestsLeft = random.below(200)
    else if (hasFaults && random.oneIn(3))
      importer.fatalOperation = random.pick(['restoreBatches', 'restoreState', 'finishRestore'])
    return importer
  }

  /** Calls `step` at random times until `work` has settled. */
  private async during<T>(step: () => unknown, work: Promise<T>, pauseMsMax = 100): Promise<T> {
    const { clock, random } = this.world
    let isRunning = true
    const schedule = (): unknown =>
      clock.at(clock.now() + 1 + random.below(pauseMsMax), () => {
        if (!isRunning) return
        step()
        schedule()
      })
    schedule()
    try {
      return await work
    } finally {
      isRunning = false
    }
  }

  /** Virtual time stops during a request of the test itself. */
  private paused<T>(request: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) =>
      this.world.clock.at(0, () => request().then(resolve, reject)),
    )
  }
}

const codeOf = (error: unknown): string | undefined =>
  error instanceof ImportError ? error.code : undefined

function randomCluster(id: string, random: FuzzRandom): ModelCluster {
  const nodeIds = [1, 2, 3].slice(0, 1 + random.below(3))
  const version = random.pick(['2.7', '2.8', '4', '4'] as const)
  const groups = [0, 1].map(
    (index): ModelGroup => ({
      name: `${id}-g${index}`,
      type: version === '4' && random.oneIn(2) ? 'consumer' : 'classic',
      coordinatorId: random.pick(nodeIds),
      movingUntil: 0,
      subscription: [],
      offsets: [],
      pending: undefined,
    }),
  )
  return { id, nodeIds, version, topics: new Map(), groups, staleMetadata: new Map() }
}
