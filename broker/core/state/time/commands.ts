// The commands for log time. They have no effect unless `epoch` is that of the last correction, and may follow `open`.

/** `doubtedAfter` is the log time after which the proposer has doubted its clock. */
export type ReportClock = {
  readonly type: 'reportClock'
  readonly epoch: number
  readonly doubtedAfter?: number
  readonly unverified?: UnverifiedDowntime
  /** How far the proposer's system clock is ahead of log time, if brokers have no other way to compare clocks. */
  readonly offsetMs?: number
  /** The proposer's machine has rebooted. Only the report that follows `open` says so. */
  readonly isBoot?: true
  /** In that report after a restart: when the proposer was last running, unless another broker is running. */
  readonly stoppedAt?: number
}

/** Sets log time once its entry has been applied. */
export type CorrectTime = {
  readonly type: 'correctTime'
  readonly epoch: number
  readonly time: number
  readonly doubtedAfter?: number
  readonly unverified?: UnverifiedDowntime
  readonly jump?: Jump
}

export type Jump = {
  /** A smaller gap needs no wait. */
  readonly toleranceMs: number
  /** Whether the machine was off or suspended, so that the clock may have been right before and after the jump. */
  readonly isDowntime: boolean
  /** An operator has confirmed the new time. */
  readonly isConfirmed?: true
}

/** Retention does not count `ms` toward the age of the batches that were appended until the log time `after`. */
export type Downtime = { readonly after: number; readonly ms: number }

/** A downtime that a broker has accepted without an operator. It counts from the log time `until` on. */
export type UnverifiedDowntime = Downtime & { readonly until: number }
