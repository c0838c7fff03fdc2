// Orders the deletion of log entries against restores, which make dead batches live again
// (docs/internals/design/restore.md). A trim reads the epoch before it looks for live batches, and may proceed only if
// no restore has started or ended since. A restore indexes no batch that a trim has reserved.

import { hasCode } from '../../../../wire/errors.ts'
import type { Command, Decision } from '../../state/commands.ts'
import { undoInPlaceLevel } from '../../state/feature-level.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { PositionRange } from '../../state/undo/commands.ts'
import { isReserved, noReservations, withReservation } from '../../state/undo/trim-reservations.ts'

export interface TrimGuardOptions {
  readonly machine: StateMachine
  /** Whether another broker can run a restore on this log. The reservations then go through the log. */
  readonly isShared: boolean
  readonly propose: (command: Command) => Promise<Decision>
  readonly sync: () => Promise<void>
}

export class TrimGuard {
  private readonly options: TrimGuardOptions
  private own = noReservations

  constructor(options: TrimGuardOptions) {
    this.options = options
  }

  get epoch(): number {
    return this.options.machine.undo.operations.epoch
  }

  /** @returns whether the range may be deleted, given that it was found to be unused in `epoch` */
  async reserve(range: PositionRange, epoch: number): Promise<boolean> {
    const { machine, isShared } = this.options
    if (isShared && machine.level >= undoInPlaceLevel && !(await this.announce(range, epoch)))
      return false
    if (epoch !== this.epoch) return false
    this.own = withReservation(this.own, range)
    return true
  }

  /** Whether a broker may be about to delete the position. */
  isReserved(position: number): boolean {
    const { operations, points } = this.options.machine.undo
    return (
      position < points.settings.cutAt ||
      isReserved(this.own, position) ||
      isReserved(operations.reservations, position)
    )
  }

  private async announce([from, to]: PositionRange, epoch: number): Promise<boolean> {
    const { machine, propose, sync } = this.options
    if (to <= machine.undo.operations.reservations.below) return true
    try {
      return (await propose({ type: 'reserveTrim', from, to, epoch })).ok
    } catch (error) {
      if (!hasCode(error, ['STORAGE_FULL'])) throw error
      // Only this trim can free a log that accepts no entry. No restore can start in it either.
      await sync()
      return true
    }
  }
}
