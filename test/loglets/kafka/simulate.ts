// Runs a test against the fake Kafka cluster, in simulated time.

import type { Loglet } from '../../../loglets/contract.ts'
import { KafkaLogletProvider } from '../../../loglets/kafka/kafka-provider.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { Process, type Rng, World } from '../../simulation/world.ts'
import { FakeKafka } from '../../support/loglets/kafka/fake-kafka.ts'
import { paramsOf } from '../../support/loglets/kafka/fixture.ts'

export interface Simulation {
  readonly kafka: FakeKafka
  readonly clock: Clock
  readonly random: Rng
  /** A new provider, like that of another process. */
  readonly provider: () => KafkaLogletProvider
  /** Creates the topic `log.a`. Node N leads partition N. */
  readonly create: (partitions?: number) => Promise<Loglet>
  /** Opens it with a new provider. */
  readonly open: () => Promise<Loglet>
}

export const address = 'k0,k1,k2/log'

export function simulate(test: (simulation: Simulation) => Promise<void>, seed = 1): Promise<void> {
  const world = new World(seed)
  const [clock, random] = [new Process(world), world.rng]
  const kafka = new FakeKafka(clock, random)
  const provider = (): KafkaLogletProvider =>
    new KafkaLogletProvider({ connect: kafka.connect, clock, random })
  const create = (partitions = 1): Promise<Loglet> =>
    provider().create('a', paramsOf(`${address}?partitions=${partitions}`))
  const open = (): Promise<Loglet> => provider().open('a', paramsOf(address))
  return world.run(() => test({ kafka, clock, random, provider, create, open }), 600_000)
}
