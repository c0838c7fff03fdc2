// The id of a restore ends with the log and the position that its snapshot was taken from, so that the running readers
// of that log can resume in the restored topics (history/divergence.ts).

export interface RestoreSource {
  readonly logId: number
  readonly position: number
}

export function withRestoreSource(restore: string, { logId, position }: RestoreSource): string {
  return `${restore}.${logId.toString(36)}.${position.toString(36)}`
}

/** Undefined for an import, and for a snapshot of a log without timelines. */
export function parseRestoreSource(restore: string): RestoreSource | undefined {
  const [, logId, position] = /\.([0-9a-z]{1,10})\.([0-9a-z]{1,11})$/.exec(restore) ?? []
  if (logId === undefined || position === undefined) return undefined
  const safePosition = Math.min(Number.parseInt(position, 36), Number.MAX_SAFE_INTEGER)
  return { logId: Number.parseInt(logId, 36), position: safePosition }
}
