// Collects the health findings of an engine's parts.

import { findExpired } from './engine/expiry-findings.ts'
import {
  corruptionFindings,
  logFindings,
  stallFindings,
  storeFindings,
  transactionFindings,
} from './engine/health-findings.ts'
import { chainLimitFindings, stateLimitFindings } from './engine/limit-findings.ts'
import { clockFindings } from './engine/time/clock-findings.ts'
import { restoreFindings } from './engine/undo/restore-findings.ts'
import type { Engine } from './engine.ts'
import { type Finding, finding } from './host/health.ts'
import { findAbandoned } from './maintenance/abandoned-restores.ts'
import { findUnfinished } from './maintenance/unfinished-findings.ts'

export function findingsOf(engine: Engine): readonly Finding[] {
  const { machine, clockGuard } = engine
  const now = (): number => clockGuard.now
  const scanned = engine.scanned.findings(function* () {
    const expired = yield* findExpired(machine, now)
    const abandoned = yield* findAbandoned(machine, engine.settings.logEraseIntervalMs, now)
    return [...expired, ...abandoned, ...(yield* findUnfinished(machine, engine.settings, now))]
  })
  return [...quickFindingsOf(engine), ...scanned]
}

/** All but those that need a scan of the groups, none of which makes the broker unavailable. */
export function quickFindingsOf(engine: Engine): readonly Finding[] {
  const { options, failure, clockGuard, levels, machine } = engine
  const { problem } = engine.barrier.healer
  return [
    ...(failure === undefined ? [] : [finding('BROKER_FAILED', `stopped: ${failure.message}`)]),
    ...(engine.isClosing ? [finding('SHUTTING_DOWN', 'the broker is shutting down')] : []),
    ...engine.mirroring.findings(),
    ...storeFindings(engine.persister),
    ...engine.space.findings(),
    ...clockFindings(clockGuard, options.clock, !options.readOnly),
    ...(problem === undefined ? [] : [finding('LOG_UNAVAILABLE', problem)]),
    ...(options.readOnly?.findings() ?? logFindings(options.log, engine.settings.durableSpec)),
    ...engine.maintenance.tierFindings(),
    ...(options.readOnly ? [] : [...engine.window.findings(), ...restoreFindings(machine)]),
    ...transactionFindings(machine, clockGuard.now),
    ...corruptionFindings(engine.corruptRanges),
    ...(options.findings?.() ?? []),
    ...(engine.mirroring.isBlocking ? [] : stallFindings(engine.applier, engine.proposer)),
    ...engine.tasks.findings(),
    ...levels.findings(),
    ...chainLimitFindings(options.log),
    ...stateLimitFindings(machine),
    ...engine.heapGate.findings(),
  ]
}
