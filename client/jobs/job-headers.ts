// Reads the headers that the broker adds to the records of jobs.

import { jobIdHeader, jobLimits } from '../../wire/jobs.ts'
import type { RawRecord } from '../consumer/dead-letter.ts'

const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Another producer may have set the header, so an id that the broker would reject is ignored. */
export function jobIdOf(record: Pick<RawRecord, 'headers'>): string | undefined {
  const id = lastHeader(record, jobIdHeader)
  return id === undefined || id === '' || isLonger(id, jobLimits.jobIdBytesMax) ? undefined : id
}

/** Reads a header as the broker does, which keeps a byte order mark and never fails. */
export function lastHeader(
  { headers }: Pick<RawRecord, 'headers'>,
  name: string,
): string | undefined {
  const bytes = headers.findLast(([each]) => each === name)?.[1]
  return bytes && decoder.decode(bytes)
}

export function isLonger(text: string, bytesMax: number): boolean {
  return text.length * 3 > bytesMax && new TextEncoder().encode(text).length > bytesMax
}
