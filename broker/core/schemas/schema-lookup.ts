// Where the decoder finds schemas: in an external registry (schema-cache.ts), or in the built-in one.

import type { SchemaId } from '../../../wire/schemas.ts'
import type { SchemaSource, SchemaVersions } from './registry-client.ts'

/** A schema, or the reason why there is none. */
export type Lookup = SchemaSource | string

/** No method rejects. `subject` is that of the topic's keys or values. */
export interface SchemaLookup {
  /** False if no record of the topic can have a schema, so that its bytes need no decoding and no error. */
  covers(topic: string): boolean
  /** The decoder parses a schema again for each new object, so repeated lookups should return the same one. */
  get(id: SchemaId, subject: string): Lookup | Promise<Lookup>
  /** Whether the failure of a lookup suggests that the id is not a schema's, as opposed to a fault of the registry. */
  isUnknown(id: SchemaId, subject: string, failure: string): boolean
  /** @returns the error if the registry fails */
  versionsOf(schema: SchemaSource, id: SchemaId, subject: string): Promise<SchemaVersions | string>
  close?(): void
}

/** For a broker that runs without the built-in registry, as in tests of other applications. */
export const noSchemas: SchemaLookup = {
  covers: () => false,
  get: () => 'the broker has no schema registry',
  isUnknown: () => true,
  versionsOf: async () => ({ id: undefined, versions: new Map() }),
}
