// Copies a JSON or NDJSON file as UTF-8, in a form that DuckDB reads without changing values.

import { appendFile } from 'node:fs/promises'
import { quoteString } from '../../../sql/lexer.ts'
import { fileError, type TextFile } from './text-file.ts'

/** Without these, DuckDB infers types from a sample, guesses the order of dates, and merges sparse fields. */
const readOptions =
  'sample_size = -1, dateformat = chr(1), timestampformat = chr(1), ' +
  'map_inference_threshold = -1, field_appearance_threshold = 0'

/** Writes the copy. @returns the table function that reads it */
export async function convertJson(file: TextFile, copy: string): Promise<string> {
  let isInString = false
  const quoteLongNumbers = (text: string): string =>
    text.replace(/\\.|"|[-\d][\d.eE+-]{15,}/gs, token => {
      if (token === '"') isInString = !isInString
      return !isInString && isTooPrecise(token) ? `"${token}"` : token
    })
  let rest = ''
  let isEmpty = true
  for await (const chunk of file.chunks()) {
    const text = rest + chunk
    isEmpty &&= chunk.trim() === ''
    // A number or an escape may continue in the next chunk.
    let end = text.length
    while (end > 0 && /[\d.eE+\\-]/.test(text.charAt(end - 1))) end--
    await appendFile(copy, quoteLongNumbers(text.slice(0, end)))
    rest = text.slice(end)
  }
  if (isEmpty)
    throw fileError(`${file.path} is empty`, 'expected an array of objects, or one per line')
  await appendFile(copy, quoteLongNumbers(rest))
  return `read_json(${quoteString(copy)}, ${readOptions})`
}

/** True for a number that a double may not hold. One fraction in a field makes DuckDB read all of it as doubles. */
const isTooPrecise = (token: string): boolean =>
  /^-?\d+$/.test(token)
    ? !Number.isSafeInteger(Number(token))
    : /^-?\d+\.\d+$/.test(token) && token.replace(/^[-0.]+|\./g, '').length > 17
