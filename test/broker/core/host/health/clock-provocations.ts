// Provokes the findings about clocks.

import { onTestFinished, vi } from 'vitest'
import { storageBrokers } from '../../../../support/broker/cluster/storage-brokers.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { onNodes, type SimNodes } from './sim-nodes.ts'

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

  CLOCK_BEHIND_LOG: overHttp(async () => {
    const brokers = await storageBrokers()
    await (await brokers.start()).close()
    const drill = await brokers.start({ readOnly: true })
    const now = Date.now.bind(Date)
    const slow = vi.spyOn(Date, 'now').mockImplementation(() => now() - dayMs)
    onTestFinished(() => slow.mockRestore())
    return drill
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
