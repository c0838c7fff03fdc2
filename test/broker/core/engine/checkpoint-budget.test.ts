// The space that admission control leaves must satisfy the checkpoint's budget. Found by the watermark scenario.

import { expect, it } from 'vitest'
import { writableBytes } from '../../../../broker/core/engine/checkpoints/checkpoint-budget.ts'
import { LogDir } from '../../../../loglets/file/log-dir.ts'
import { stateAvailableBytes } from '../../../../loglets/file/watermarks.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { SimDisk } from '../../../simulation/sim-disk.ts'

it.each([
  { total: 2 << 20, stateBytes: 40_000 },
  { total: 128 << 20, stateBytes: 1 << 20 },
  { total: 2 ** 40, stateBytes: 16 << 20 },
])(
  'has space for a checkpoint of $stateBytes bytes when the state stops growing on a disk of $total',
  async ({ total, stateBytes }) => {
    const dir = new LogDir({
      id: 'data',
      path: '/data',
      disk: new SimDisk(total),
      clock: nodeClock,
    })
    await dir.refresh()
    const neededBytes = -stateAvailableBytes({ free: 0, total }, stateBytes)
    dir.consume(total - neededBytes)
    expect(writableBytes(dir)).toBeGreaterThanOrEqual(stateBytes)
  },
)
