import { describe, it } from 'vitest'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import { kafkaFixture } from '../../support/loglets/kafka/fixture.ts'
import { address, type Simulation, simulate } from './simulate.ts'

let current: Simulation

const simulatedIt = (name: string, rule: () => Promise<void>): void =>
  it(name, () =>
    simulate(simulation => {
      current = simulation
      return rule()
    }),
  )

// With three stripes. One stripe runs on a real node in `test/broker/core/backends`.
runLogletConformance(
  `kafka://${address} on a fake cluster`,
  () => {
    const { kafka, clock, random } = current
    return kafkaFixture(() => address, { connect: kafka.connect, clock, random })()
  },
  { describe, it: simulatedIt },
)
