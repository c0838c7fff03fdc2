// Which history window is in effect: the one that an operator has chosen, or else the default. The state has the chosen
// ones. It gets the default only with its first restore point, so that an idle broker writes nothing for it.

import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { undoInPlaceLevel } from '../../state/feature-level.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { Place, WindowChange } from '../../state/undo/commands.ts'
import type { BrokerSettings } from '../broker-options.ts'

export interface WindowSources {
  readonly log: Pick<VirtualLog, 'chain'>
  readonly machine: StateMachine
  readonly settings: Pick<BrokerSettings, 'historyMs'>
}

export const defaultWindowMs = 3_600_000
export const storeDefault: WindowChange = {
  windowMs: defaultWindowMs,
  isDefault: true,
  isCapped: true,
}

/** The longest window that leaves a rewrite for erasure its time. */
export function windowMsMax(logEraseIntervalMs: number): number {
  return logEraseIntervalMs < 0 ? Infinity : Math.floor(logEraseIntervalMs / 2)
}

/** The window from `historyMs` or `history set`; 0 if there is none. A promoted mirror keeps its own. */
export function chosenMs({ log, machine }: WindowSources, place: Place): number {
  const { mirror, mirrorOf, promotion } = log.chain
  const { windowMs, mirrorWindowMs, isCapped, setAt = 0 } = machine.undo.points.settings
  if (place === 'mirror') return mirror === undefined ? 0 : mirrorWindowMs
  if (mirrorOf !== undefined) return mirrorWindowMs
  const ownMs = isCapped ? 0 : windowMs
  return setAt < (promotion?.position ?? 0) ? Math.max(ownMs, mirrorWindowMs) : ownMs
}

/** Whether the log has the default window. */
export function hasDefaultWindow(sources: WindowSources): boolean {
  const { isSet, isCapped } = sources.machine.undo.points.settings
  if (isSet || sources.log.chain.mirrorOf !== undefined || chosenMs(sources, 'log') > 0)
    return false
  return isCapped === true || wantsDefault(sources)
}

/** The change that makes the state follow a promotion or `historyMs`, if it needs one. */
export function findWindowChange(sources: WindowSources): WindowChange | undefined {
  const { isSet, isCapped = false, windowMs } = sources.machine.undo.points.settings
  const storedMs = isCapped ? 0 : windowMs
  const inheritedMs = chosenMs(sources, 'log')
  if (inheritedMs > storedMs) return { windowMs: inheritedMs }
  if (isSet) return undefined
  if (wantsDefault(sources)) return storedMs > 0 ? storeDefault : undefined
  const settingMs = Math.max(0, sources.settings.historyMs)
  return isCapped || settingMs !== windowMs ? { windowMs: settingMs, isDefault: true } : undefined
}

/** A broker of the previous release would ignore the limits of the default. */
function wantsDefault({ machine, settings }: WindowSources): boolean {
  return settings.historyMs < 0 && machine.level >= undoInPlaceLevel
}
