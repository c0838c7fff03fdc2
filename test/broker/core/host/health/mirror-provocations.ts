// Provokes the findings about the mirror.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { isBlockKey } from '../../../../../loglets/block/keys.ts'
import { send } from '../../../../support/broker/cluster/storage-brokers.ts'
import { mirrored } from '../../../../support/broker/start/mirrored.ts'
import { takeOver } from '../../../../support/broker/start/take-over.ts'
import { overHttp, type Provocation, type Provocations } from './provocation.ts'
import { startStandalone } from './real-brokers.ts'
import { onStandalone, type SimStandalone } from './sim-standalone.ts'

export const mirrorProvocations = {
  MIRROR_CATCHING_UP: onStandalone(setup => setup.startMirror('primary')),

  MIRROR_PAUSED: onStandalone(async setup => {
    await setup.startMirror('primary')
    await setup.broker.changeMirror({ action: 'pause' })
  }),

  MIRROR_LAGGING: onStandalone(async setup => {
    await setup.startMirror('primary')
    setup.bucket.faults.delayMs = 1000
    for (let i = 0; i < 40; i++) await setup.write('x'.repeat(100_000))
  }),

  MIRROR_DAMAGED: afterLosses(1),

  MIRROR_REPAIRED: afterLosses(1),

  MIRROR_LOSING_OBJECTS: afterLosses(2),

  MIRROR_FAILING: duringOutage('primary', setup => setup.write()),

  MIRROR_BLOCKING: duringOutage('both', setup => setup.write()),

  MIRROR_NOT_NOTIFIED: duringOutage('both', ({ broker }) =>
    broker.changeMirror({ action: 'pause' }),
  ),

  FORMER_MIRROR_NOT_NOTIFIED: duringOutage('both', ({ broker }) =>
    broker.changeMirror({ action: 'remove' }),
  ),

  MIRROR_DIVERGED: overHttp(async () => {
    const data = await restoreBackup()
    await takeOver(data)
    return startStandalone({ data })
  }),
} satisfies Provocations

function duringOutage(
  acks: 'primary' | 'both',
  act: (setup: SimStandalone) => Promise<unknown>,
): Provocation {
  return onStandalone(async setup => {
    await setup.startMirror(acks)
    setup.bucket.faults.refused = 1
    await act(setup)
  })
}

/** Returns a copy of a primary's data directory that lacks the mirror's last record. */
async function restoreBackup(): Promise<string> {
  const { primary, root, startLocal } = await mirrored('primary')
  await primary.close()
  const backup = join(root, 'backup')
  cpSync(primary.data, backup, { recursive: true })
  const original = await startLocal({ data: primary.data })
  await send(original, 'a')
  await original.close()
  rmSync(primary.data, { recursive: true })
  return backup
}

/** The background check finds each loss. */
function afterLosses(losses: number): Provocation {
  return onStandalone(async setup => {
    const { broker, bucket, clock } = setup
    for (let count = 1; count <= losses; count++) {
      await setup.startMirror('primary')
      await bucket.openStore(clock).remove(bucket.keys.filter(isBlockKey))
      while (broker.describeMirror()?.damage?.count !== count) await clock.sleep(100)
    }
  })
}
