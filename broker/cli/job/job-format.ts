// Formats jobs as table rows, as a description and as JSON. All output is terminal-safe.

import type { JobEntry, JobState, ListedState } from '../../../client/index.ts'
import { formatRepeat } from '../../../wire/text/job-repeat.ts'
import { printable, printableBytes, printableJson } from '../base/printable.ts'
import { type Cell, formatFields } from '../base/table.ts'
import { valueJson } from '../consume/record-json.ts'

/** A job that is not listed, such as a completed one, lacks the fields of an entry. */
export interface JobDetails extends Partial<JobEntry> {
  readonly topic: string
  readonly state: JobState
  readonly finishedAt?: number
  readonly progress?: unknown
  readonly result?: unknown
}

const valueLengthMax = 40
const errorLengthMax = 80
const deniedText = 'skipped: its owner may not write to the topic'

const cells = {
  ID: job => job.id ?? null,
  PARTITION: job => job.partition ?? null,
  OFFSET: job => job.offset ?? null,
  ATTEMPTS: job => job.attempts ?? null,
  DUE: job => formatTime(job.time),
  QUEUED: job => formatTime(job.time),
  FAILED: job => formatTime(job.time),
  REPEAT: job => repeatOf(job) ?? null,
  VALUE: ({ value }) => value && truncate(printableBytes(value), valueLengthMax),
  ERROR: ({ error }) => truncate(error?.message.replaceAll(/\s+/g, ' ') ?? '', errorLengthMax),
} satisfies Record<string, (job: JobEntry) => Cell>

// These have no OFFSET column, because `--offset` would select an unrelated failed job with it.
const queuedColumns = ['ID', 'PARTITION', 'QUEUED', 'ATTEMPTS', 'VALUE'] as const
const columns: Readonly<Record<ListedState, readonly (keyof typeof cells)[]>> = {
  scheduled: ['ID', 'DUE', 'REPEAT', 'VALUE'],
  waiting: queuedColumns,
  running: queuedColumns,
  failed: ['OFFSET', 'ID', 'FAILED', 'ATTEMPTS', 'VALUE', 'ERROR'],
}

export const jobHeader = (state: ListedState): readonly string[] => columns[state]

export const jobCells = (state: ListedState, job: JobEntry): readonly Cell[] =>
  columns[state].map(column => cells[column](job))

/** One line. For `isEmbedded`, see {@link valueJson}. */
export function jobJson({ value, ...rest }: JobDetails, isEmbedded: boolean): string {
  const member = value === undefined ? '' : `,"value":${valueJson(value, isEmbedded)}`
  return `${printableJson(rest).slice(0, -1)}${member}}\n`
}

/** The fields that the job has. The lines of its error and stack are indented, so that they cannot pass for fields. */
export function formatJob(job: JobDetails): string {
  const { state, value, error } = job
  const isFailed = state === 'failed'
  const timeName = state === 'scheduled' ? 'DUE' : isFailed ? 'FAILED' : 'QUEUED'
  const fields = Object.entries({
    TOPIC: job.topic,
    ID: job.id,
    STATE: state,
    OFFSET: isFailed ? job.offset : undefined,
    [timeName]: optional(job.time, formatTime),
    FINISHED: job.time === undefined ? optional(job.finishedAt, formatTime) : undefined,
    REPEAT: repeatOf(job),
    ATTEMPTS: job.attempts,
    VALUE: value && printableBytes(value),
    PROGRESS: optional(job.progress, printableJson),
    RESULT: optional(job.result, printableJson),
  }).filter((field): field is [string, Cell] => field[1] !== undefined)
  const blocks = Object.entries({ ERROR: error?.message, STACK: error?.stack }).map(
    ([name, text]) => text && `\n${name}\n${printable(text).replaceAll(/^/gm, '  ')}\n`,
  )
  return [formatFields(Object.fromEntries(fields)), ...blocks].join('')
}

function repeatOf({ repeat, denied }: Partial<JobEntry>): string | undefined {
  return repeat && `${formatRepeat(repeat)}${denied ? `, ${deniedText}` : ''}`
}

/** A producer may set a timestamp that no date can hold. */
const formatTime = (ms: number): string => new Date(ms).toJSON() ?? `${ms} ms`

const truncate = (text: string, lengthMax: number): string =>
  text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text

const optional = <T>(value: T | undefined, format: (value: T) => string): string | undefined =>
  value === undefined ? undefined : format(value)
