// Reports the restores that are running, since each keeps the log from being trimmed.

import { formatProgress } from '../../../../wire/text/restores.ts'
import { type Finding, finding } from '../../host/health.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import { describeSubject } from '../../state/undo/operations.ts'

export function restoreFindings({ undo }: StateMachine): readonly Finding[] {
  return undo.operations.running.flatMap(operation => {
    const { id, isDryRun, progress } = operation
    const name = `restore ${id} of ${describeSubject(operation)}`
    const cancel = `\`logloom restore --cancel ${id}\``
    if (progress?.reason !== undefined)
      return finding(
        'RESTORE_BLOCKED',
        `remove the cause, or run ${cancel}: ${name} waits, because ${progress.reason}`,
      )
    const state = progress === undefined ? '' : ` (${formatProgress(progress)})`
    return isDryRun
      ? []
      : finding('RESTORE_RUNNING', `${name} is running${state}; ${cancel} stops it`)
  })
}
