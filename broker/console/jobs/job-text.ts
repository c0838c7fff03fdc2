// The text of a job's fields, for lists and dialogs.

import type { JobEntry, ListedState } from '../../../client/index.ts'
import { formatRepeat } from '../../../wire/text/job-repeat.ts'
import { displayBytes, truncate } from '../format.ts'
import { timeOf } from '../records/content.ts'
import { visibleText } from '../records/row.ts'

export const deniedText = 'Its runs are skipped, because its owner may not write to the topic.'

/** The job's id, or else its position. */
export function jobName(state: ListedState, { id, partition, offset }: JobEntry): string {
  if (id !== undefined) return id
  if (offset === undefined) return 'no id'
  return state === 'failed' ? `offset ${offset}` : `partition ${partition}, offset ${offset}`
}

export const jobTime = (ms: number): string => timeOf(ms).replace(/\.\d+$/, ' UTC')

export const valueText = ({ value }: JobEntry): string =>
  value === null ? '(none, or over 1 MiB)' : displayBytes(value)

export const repeatText = ({ repeat }: JobEntry): string | undefined =>
  repeat && formatRepeat(repeat)

/** The start of a user's text, with invisible characters as escapes. */
export const shortText = (text: string, lengthMax = 80): Node =>
  visibleText(truncate(text, lengthMax))
