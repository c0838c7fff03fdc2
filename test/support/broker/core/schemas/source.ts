// Builds the input of the registry's format functions.

import type { SchemaSource } from '../../../../../broker/core/schemas/registry-client.ts'

/** A schema that is not a string is converted to JSON. `references` has schemas by their reference names. */
export function sourceOf(
  type: SchemaSource['type'],
  schema: unknown,
  references: Readonly<Record<string, unknown>> = {},
): SchemaSource {
  const files = [...Object.entries(references), ['', schema] as const].map(([name, each]) => ({
    name,
    text: typeof each === 'string' ? each : JSON.stringify(each),
  }))
  return { type, files }
}
