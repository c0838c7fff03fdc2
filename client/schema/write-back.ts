// Detects a read-modify-write that passes a schema's output to it again, which would hash a hash.

import { findDifferences } from './differences.ts'
import { valueAt } from './paths.ts'
import { schemaError } from './standard-schema.ts'

export interface WriteBack {
  /** The value that the application has read. */
  readonly read: unknown
  readonly input: unknown
  /** What a reader will get for `input`. */
  readonly output: unknown
}

/** @throws INVALID_REQUEST if the schema has changed a field that the application has not */
export function checkWriteBack(topic: string, { read, input, output }: WriteBack): void {
  const issues = findDifferences(read, output)
    .filter(path => valueAt(input, path) !== undefined)
    .filter(path => findDifferences(valueAt(read, path), valueAt(input, path)).length === 0)
    .map(path => ({ path, message: 'it equals the stored output' }))
  if (issues.length === 0) return
  throw schemaError(
    `the schema of ${topic} would transform a field twice`,
    issues,
    'change stored rows through topic(name, outputSchema), with the schema of the option store',
  )
}
