// Provokes the findings about clocks.

import { encodeEntry } from '../../../../broker/state/entry/entry.ts'
import { featureLevel } from '../../../../broker/state/feature-level.ts'
import { type Provocations } from './provocation.ts'
import { onNodes, type SimNodes } from './sim-nodes.ts'
import { onStandalone } from './sim-standalone.ts'

const dayMs = 86_400_000

export const clockProvocations = {
  CLOCK_SKEW: onNodes(nodes => nodes.clockOffsetsMs.set('n3', 60_000)),

  CLOCK_OVERRULED: onNodes(nodes => nodes.clockOffsetsMs.set('n1', 30 * dayMs)),

  CLOCK_UNDECIDED: onNodes(nodes =>
    nodes.clockOffsetsMs
      .set('n1', 30 * dayMs)
      .set('n2', 60 * dayMs)
      .set('n3', 90 * dayMs),
  ),

  CLOCK_JUMP_WAIT: onNodes(nodes => rebootWithClock(nodes, 3 * dayMs), 1),

  CLOCK_BEHIND_LOG: onStandalone(async setup => {
    // Another broker, whose clock is ahead, has written to the log.
    const header = { session: -1, sequence: 0, stamp: Math.floor(setup.clock.wall()) + 30 * dayMs }
    const open = { type: 'open', node: 'n2', incarnation: 'i', level: featureLevel } as const
    await setup.log.append(encodeEntry(header, [open]).buffers)
    await setup.write()
  }),
} satisfies Provocations

async function rebootWithClock(nodes: SimNodes, offsetMs: number): Promise<void> {
  const machine = nodes.machine('n1')
  await nodes.write('a')
  await machine.stop('SIGTERM')
  machine.reboot()
  nodes.clockOffsetsMs.set('n1', offsetMs)
  machine.start()
}
