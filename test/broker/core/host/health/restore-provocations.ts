// Provokes the findings about restores.

import { send, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import { holdRestore, startRestore } from '../../../../support/broker/service/undo/held-restore.ts'
import { deleteAndTrim, withMirrorWindow } from '../../../../support/broker/start/mirror-history.ts'
import { untilMirrored } from '../../../../support/broker/start/mirrored.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { startStandalone } from './real-brokers.ts'

export const restoreProvocations = {
  RESTORE_RUNNING: overHttp(async () => {
    const running = await startStandalone({ historyMs: 3_600_000 })
    await withClient(running, async client => {
      const { before } = await holdRestore(running, client)
      await startRestore(client.admin(), { before })
    })
    return running
  }),

  RESTORE_BLOCKED: overHttp(async () => {
    const { primary, setDown } = await withMirrorWindow()
    await send(primary, 'only in the mirror')
    const { event } = await deleteAndTrim(primary)
    await untilMirrored(primary)
    setDown(true)
    await withClient(primary, client => startRestore(client.admin(), { before: event }))
    return primary
  }),
} satisfies Provocations
