// The messages between the broker and the decoder process, which handles one request at a time.

import type { Resolution } from '../../../../wire/schemas.ts'
import type { SchemaSource } from '../registry-client.ts'

/** A question of the built-in registry, for worker/registry/formats.ts. Its one result is JSON, or an error. */
export type SchemaCheck =
  | {
      readonly check: 'canonicalText'
      readonly source: SchemaSource
      readonly normalize: boolean
      readonly isNew: boolean
    }
  | { readonly check: 'serializedDescriptor'; readonly source: SchemaSource }
  | {
      readonly check: 'incompatibilities'
      readonly reader: SchemaSource
      readonly writer: SchemaSource
    }

export type WorkerRequest =
  | SchemaCheck
  /** Parses a schema. The response has one result. */
  | { readonly load: number; readonly source: SchemaSource }
  /** Decodes the payloads in `bytes`. The response covers the first of them, and as many more as time allows. */
  | {
      readonly schemas: readonly number[]
      readonly ends: readonly number[]
      readonly bytes: Uint8Array
      /** Responds with the JSON of their `FieldTypes` instead. */
      readonly isForTypes: boolean
      /** For a schema, the newer ones. A payload is resolved against the first that has its type. */
      readonly readers: ReadonlyMap<number, readonly LoadedReader[]>
    }

export interface LoadedReader {
  readonly handle: number
  readonly index: number
  readonly isSameSubject: boolean
}

/** JSON text, alone or with its resolution, or an error. */
export type Result =
  string | { readonly json: string; readonly resolution: Resolution } | { readonly error: string }

/** What a result adds to {@link responseLength}. */
export function lengthOf(result: Result): number {
  if (typeof result === 'string') return result.length
  return 'json' in result ? result.json.length + (result.resolution.text?.length ?? 0) : 0
}

/** The time for one request. The process enforces it itself, so that it also ends if the broker is killed. */
export const decodeTimeoutMs = 5000

/** A response ends once its JSON has this many characters. */
export const responseLength = 1 << 20
