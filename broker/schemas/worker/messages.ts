// The messages between the broker and the decoder process, which handles one request at a time.

import type { SchemaSource } from '../registry-client.ts'

export type WorkerRequest =
  /** Parses a schema. The response has one result. */
  | { readonly load: number; readonly source: SchemaSource }
  /** Decodes the payloads in `bytes`. The response covers the first of them, and as many more as time allows. */
  | {
      readonly schemas: readonly number[]
      readonly ends: readonly number[]
      readonly bytes: Uint8Array
      /** Responds with the JSON of their `FieldTypes` instead. */
      readonly isForTypes: boolean
    }

/** JSON text, or an error. */
export type Result = string | { readonly error: string }

/** The time for one request. The process enforces it itself, so that it also ends if the broker is killed. */
export const decodeTimeoutMs = 5000

/** A response ends once its JSON has this many characters. */
export const responseLength = 1 << 20
