// Real balancers with stale heartbeats, and model clients that follow protocol.md 1.9 with random delays.

import { expect, it } from 'vitest'
import { balanceTargets } from '../../../broker/cluster/broker-directory.ts'
import { BalancedClient } from '../../../broker/service/balance/balanced-client.ts'
import { ClientBalancer } from '../../../broker/service/balance/client-balancer.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { Process, World } from '../../simulation/world.ts'
import { testSeed } from '../../support/seed.ts'

interface Broker {
  readonly incarnation: string
  readonly url: string
  readonly rack: string
  readonly balancer: ClientBalancer
  isHealthy: boolean
  /** As of its last heartbeat. */
  reported: { readonly clients: number; readonly isHealthy: boolean }
}

interface Client {
  readonly given: readonly Broker[]
  readonly rack?: string | undefined
  readonly isBusy?: boolean
  broker: Broker
}

class Model {
  readonly world: World
  readonly clock: Process
  readonly brokers: Broker[] = []
  readonly clients: Client[] = []
  moves = 0
  requests = 0

  constructor(seed: number) {
    this.world = new World(seed)
    this.clock = new Process(this.world)
  }

  addBrokers(count: number): void {
    for (let i = 0; i < count; i++) {
      const names = { incarnation: `i${i}`, url: `ws://n${i}`, rack: `r${i % 3}` }
      const balancer = new ClientBalancer({
        ...names,
        clock: this.clock,
        isServing: () => true,
        targets: () =>
          this.brokers
            .filter(each => (each === broker ? each : each.reported).isHealthy)
            .map(each => ({ ...each, ...each.reported })),
      })
      const broker: Broker = {
        ...names,
        balancer,
        isHealthy: true,
        reported: { clients: 0, isHealthy: true },
      }
      const heartbeat = (): void => {
        broker.reported = { clients: balancer.count, isHealthy: broker.isHealthy }
        this.world.at(500 + this.world.rng.int(1000), heartbeat)
      }
      heartbeat()
      this.brokers.push(broker)
    }
  }

  addClient(client: Client): void {
    this.clients.push(client)
    this.connect(client, client.broker)
  }

  count(broker: Broker): number {
    return this.clients.filter(client => client.broker === broker).length
  }

  private connect(client: Client, broker: Broker, push?: Frame): BalancedClient | undefined {
    const move = push && {
      incarnation: String(push.incarnation),
      clientsMax: Number(push.clientsMax),
    }
    const request = { rack: client.rack, isDiscovered: !client.given.includes(broker), move }
    const { client: connection } = broker.balancer.add(request, frame => {
      this.move(client, connection as BalancedClient, frame).catch(error => this.world.fail(error))
    })
    return connection
  }

  private async move(client: Client, old: BalancedClient, push: Frame): Promise<void> {
    const delay = (): Promise<void> => this.clock.sleep(1 + this.world.rng.int(300))
    this.requests++
    await delay()
    if (client.isBusy) return old.onStay('busy')
    const target = client.given.find(({ url }) => url === push.url)
    if (target === undefined) return old.onStay('unreachable')
    const next = this.connect(client, target, push)
    if (next === undefined) return old.onStay('refused')
    expect(target.isHealthy).toBe(true)
    expect(target.balancer.count).toBeLessThanOrEqual(Number(push.clientsMax))
    await delay()
    old.onLeave()
    await delay()
    client.broker.balancer.remove(old)
    client.broker = target
    next.onArrive()
    this.moves++
  }
}

async function simulate(seed: number, run: (model: Model) => Promise<void>): Promise<void> {
  const model = new Model(seed)
  await model.world.run(() => run(model), 3_600_000)
}

const seeds = Array.from({ length: 20 }, (_, i) => 1000 * testSeed + i)

it.each(seeds)('ends where no client has a better broker, and stays there (seed %i)', seed =>
  simulate(seed, async model => {
    const { brokers, clients, clock } = model
    const { rng } = model.world
    model.addBrokers(2 + rng.int(8))
    const [givenShare, rackShare] = [rng.pick([1, 0.6]), rng.pick([0, 0.5, 1])]
    for (let phase = 0; phase < 2; phase++) {
      const crowded = [rng.pick(brokers), rng.pick(brokers)]
      for (let n = rng.int(19); n > 0; n--) {
        const given = brokers.filter(() => rng.chance(givenShare))
        const rack = rng.chance(rackShare) ? `r${rng.int(4)}` : undefined
        model.addClient({ given, rack, broker: rng.pick(crowded) })
      }
      // This falls just before the first moves, so the others have not heard of it.
      await clock.sleep(1900)
      for (const broker of brokers) broker.isHealthy = rng.chance(0.8)
      model.moves = 0
      await clock.sleep(40_000)
      for (const { given, rack, broker } of clients) {
        const cost = (each: Broker): number =>
          (given.includes(each) ? 0 : 10_000) + (each.rack === rack ? 0 : 1000) + model.count(each)
        const slack = model.count(broker) < 20 ? 1 : 2
        for (const other of given.filter(({ isHealthy }) => isHealthy)) {
          expect(cost(broker) - cost(other)).toBeLessThanOrEqual(slack)
        }
      }
      const { moves } = model
      expect(moves).toBeLessThanOrEqual(2 * clients.length)
      await clock.sleep(20_000)
      expect(model.moves).toBe(moves)
    }
  }),
)

it.each([
  [9, 9, 4000],
  [3, 600, 15_000],
])('%i brokers share %i clients within %i ms, with few needless moves', (size, total, withinMs) =>
  simulate(testSeed, async model => {
    const { brokers } = model
    model.addBrokers(size)
    const first = brokers[0] as Broker
    for (let i = 0; i < total; i++) model.addClient({ given: brokers, broker: first })
    await model.clock.sleep(withinMs)
    const counts = brokers.map(broker => model.count(broker))
    expect(Math.min(...counts) / Math.max(...counts)).toBeGreaterThan(0.94)
    expect(model.moves).toBeLessThan(1.05 * (total - total / size))
  }),
)

it('backs off from a broker that its clients cannot reach', () =>
  simulate(testSeed, async model => {
    model.addBrokers(2)
    const broker = model.brokers[0] as Broker
    for (let i = 0; i < 2; i++) model.addClient({ given: [broker], broker })
    await model.clock.sleep(600_000)
    expect(model.requests).toBe(20)
  }))

it('offers no member that is stalled, withdrawn, impaired or without a client count', () => {
  const base = { node: 'n', incarnation: 'bad', version: '', level: 0, finalized: 0 }
  const serving = { ...base, url: 'ws://n', clients: 0 }
  const targets = balanceTargets([
    { ...serving, incarnation: 'good' },
    { ...serving, availability: 'stalled' },
    { ...base, availability: 'withdrawn' },
    { ...serving, penalty: 3 },
    { ...base, url: 'ws://n' },
  ])
  expect(targets).toMatchObject([{ incarnation: 'good' }])
})

it('finds the one client that can move behind newer ones that are busy', () =>
  simulate(testSeed, async model => {
    model.addBrokers(2)
    const given = model.brokers
    const [first, second] = given as [Broker, Broker]
    for (let i = 0; i < 10; i++) model.addClient({ given, broker: first, isBusy: i > 0 })
    for (let i = 0; i < 8; i++) model.addClient({ given, broker: second })
    await model.clock.sleep(30_000)
    expect(given.map(broker => model.count(broker))).toEqual([9, 9])
  }))

it('asks a client with slow writes to move, and tells it their recent time', () => {
  let now = 0
  const times: unknown[] = []
  const client = new BalancedClient({}, ({ writeMs }) => times.push(writeMs), { now: () => now })
  const askAfter = (ms: number): void => {
    now += ms
    expect(client.isMovable).toBe(true)
    client.requestMove('i', 'ws://n', 1)
    client.onStay('refused')
  }
  const complete = client.onRequest('produce', true)
  askAfter(20_000)
  complete?.()
  client.onRequest('ping', true)?.()
  askAfter(1000)
  askAfter(1000)
  expect(times).toEqual([20_000, 20_000, 0])
})

it('keeps a client for a minute after it has listed connections', () => {
  let now = 0
  const client = new BalancedClient({}, () => {}, { now: () => now })
  client.onRequest('listConnections', false)
  now = 59_999
  expect(client.isMovable).toBe(false)
  now++
  expect(client.isMovable).toBe(true)
})
