// Iterates over a schema's references and the schema itself.

import type { SchemaSource } from '../../registry-client.ts'

type File = SchemaSource['files'][number]

/** Maps the files in order. An error in a reference gets its name. */
export function mapFiles<T>({ files }: SchemaSource, map: (file: File, isRoot: boolean) => T): T[] {
  return files.map((file, i) =>
    i === files.length - 1
      ? map(file, true)
      : withLocation(`the reference ${file.name}`, () => map(file, false)),
  )
}

/** Adds `location` to the message of an error. */
export function withLocation<T>(location: string, work: () => T): T {
  try {
    return work()
  } catch (cause) {
    throw new Error(`${location}: ${(cause as Error).message}`, { cause })
  }
}
