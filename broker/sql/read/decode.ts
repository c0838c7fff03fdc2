// Decodes records with the broker's schema registry (protocol.md 6.7).

import { LogloomError } from '../../../wire/errors.ts'
import {
  type DecodedFields,
  type EncodedRecord,
  recordsPerDecodeMax,
} from '../../../wire/schemas.ts'
import type { Requester } from './requester.ts'

/** @returns undefined if the broker has no schema registry */
export async function decode(
  request: Requester,
  topic: string,
  records: readonly EncodedRecord[],
  signal?: AbortSignal,
): Promise<readonly DecodedFields[] | undefined> {
  const results: DecodedFields[] = []
  try {
    while (results.length < records.length) {
      const some = records
        .slice(results.length, results.length + recordsPerDecodeMax)
        .map(({ key, value, headers = [] }) => ({
          key,
          value,
          headers: Object.fromEntries(headers),
        }))
      const response = await request('decodeRecords', { topic, records: some }, signal)
      results.push(...(response['results'] as DecodedFields[]))
    }
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'INVALID_CONFIG') return undefined
    throw error
  }
  return results
}
