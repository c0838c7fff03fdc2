// Parses the records in a JSON or NDJSON request body. Large bodies are parsed in time slices.

import { mapSliced, runSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { findJsonError } from '../../../wire/text/json-check.ts'
import { elementsOf, minifyJson } from '../../../wire/text/json-text.ts'
import { parseJsonRecord } from '../../core/batches/json-record.ts'
import type { PublishedRecord } from '../../service/requests.ts'
import { invalid } from './http-error.ts'

type LabeledSource = readonly [source: string, label: string]

/** Accepts an object, an array, or NDJSON. @throws INVALID_REQUEST, or LIMIT_EXCEEDED beyond `recordsMax` */
export async function parseRecords(
  text: string,
  topic: string,
  recordsMax: number,
): Promise<PublishedRecord[]> {
  const source = text.trim()
  if (source === '') throw invalid('the body is empty', 'send {"value": …}')
  const found: LabeledSource[] = []
  for (const each of source.startsWith('[') ? elements(source) : await oneOrLines(source)) {
    found.push(each)
    if (found.length > recordsMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `more than ${recordsMax} records in one request (recordsPerPublishMax)`,
        { limit: recordsMax },
        { hint: 'send smaller requests, or NDJSON with ?atomic=false' },
      )
  }
  return mapSliced(found, ([each, label]) => parseRecord(each, topic, label))
}

/** Parses the JSON text of one record, which errors refer to as `label`. @throws INVALID_REQUEST */
export async function parseRecord(
  text: string,
  topic: string,
  label: string,
  hintIfTruncated?: string,
): Promise<PublishedRecord> {
  const source = text.trim()
  const errorAt = await runSliced(findJsonError(source))
  if (errorAt === source.length)
    throw invalid(`${label} is not JSON: it ends too early`, hintIfTruncated)
  if (errorAt !== undefined)
    throw invalid(
      `${label} is not JSON: character ${errorAt + 1} is ${JSON.stringify(source[errorAt])}`,
    )
  if (!source.startsWith('{'))
    throw invalid(
      `${label} is not an object`,
      'write {"value": …}, with key, headers, partition and timestamp if needed',
    )
  const unknownFieldHint = 'put the data into value: {"value": {…}}'
  const steps = parseJsonRecord(source, { label, unknownFieldHint, format: minifyJson })
  return { topic, ...(await runSliced(steps)) }
}

function* elements(source: string): Generator<LabeledSource, void, void> {
  if (!source.endsWith(']')) throw invalid('the body is not JSON: its array is not closed')
  let number = 0
  for (const each of elementsOf(source)) {
    if (each.trim() === '')
      throw invalid(
        'the body is not JSON: its array has an extra comma ' +
          (number === 0 ? 'at the start' : `after record ${number - 1}`),
        'remove that comma',
      )
    yield [each, `record ${number++}`]
  }
}

async function oneOrLines(source: string): Promise<Iterable<LabeledSource>> {
  // For NDJSON, validation stops at the second value.
  const isOne = !source.includes('\n') || (await runSliced(findJsonError(source))) === undefined
  return isOne ? [[source, 'the record']] : lines(source)
}

function* lines(source: string): Generator<LabeledSource, void, void> {
  let number = 0
  for (const line of source.split('\n')) {
    number++
    if (line.trim() !== '') yield [line, `line ${number}`]
  }
}
