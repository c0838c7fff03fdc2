// The process's file descriptor limit. Node raises the soft limit to the hard limit at startup.

import { readFileSync } from 'node:fs'
import { OpenFiles } from '../../../loglets/file/open-files.ts'
import { LogloomError } from '../../../wire/errors.ts'

/** The broker warns below this: it needs 256 segment files, the state store, about 64 stripes, and connections. */
const fileLimitMin = 1024

/** The limit if it is too low; undefined if it is high enough or unknown. */
export function lowFileLimit(): number | undefined {
  const limit = fileLimit()
  return limit < fileLimitMin ? limit : undefined
}

/** The readers' pool of segment files gets at most a quarter of the limit, leaving the rest for connections. */
export function openSegmentFiles(): OpenFiles {
  return new OpenFiles(Math.floor(fileLimit() / 4))
}

/** Infinite if it is unknown. */
export function fileLimit(): number {
  try {
    const [, limit] =
      /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
    return limit === undefined ? Number.POSITIVE_INFINITY : Number(limit)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** Whether the error or one of its causes is EMFILE or ENFILE. */
export function isOutOfFiles(error: unknown): boolean {
  for (let at = error; at instanceof Error; at = at.cause) {
    const { code } = at as NodeJS.ErrnoException
    if (code === 'EMFILE' || code === 'ENFILE') return true
  }
  return false
}

export function tooManyFiles(cause: unknown): LogloomError {
  const message = `the broker has too many files open: ${(cause as Error).message}`
  return new LogloomError('LIMIT_EXCEEDED', message, {}, { cause, hint: fileLimitHint })
}

export const fileLimitHint =
  'raise the open file limit: `ulimit -n 65536`, or LimitNOFILE= in the systemd unit'
