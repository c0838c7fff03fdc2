// Reads a whole file or all of stdin, up to a limit.

import { createReadStream } from 'node:fs'
import { access, constants } from 'node:fs/promises'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { UsageError } from '../base/exit-codes.ts'

/** Checks all files before the first one is used. @throws UsageError if one cannot be read */
export async function checkReadable(files: readonly string[]): Promise<void> {
  for (const file of files) {
    if (file === '-') continue
    await access(file, constants.R_OK).catch((error: Error) => {
      throw new UsageError(
        `--file: cannot read ${file}: ${error.message}`,
        'check the path and its permissions; the topic must come before --file',
      )
    })
  }
}

/** Reads a file, or stdin for `-`. Undefined if a signal interrupted it. @throws INVALID_REQUEST, MESSAGE_TOO_LARGE */
export async function readWhole(
  file: string,
  bytesMax: number,
  limitName?: string,
  hint = 'the file is too large for a record: store a reference to it instead',
): Promise<Buffer | undefined> {
  const stream = file === '-' ? process.stdin : createReadStream(file)
  const chunks: Buffer[] = []
  let length = 0
  try {
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      chunks.push(chunk)
      length += chunk.length
      if (length > bytesMax) break
    }
  } catch (error) {
    if (file === '-' && process.stdin.destroyed) return undefined
    throw invalidRequest(`cannot read ${file}: ${(error as Error).message}`, { cause: error })
  }
  if (length <= bytesMax)
    return file === '-' && !process.stdin.readableEnded ? undefined : Buffer.concat(chunks, length)
  throw new LogloomError(
    'MESSAGE_TOO_LARGE',
    `${file === '-' ? 'stdin' : file} exceeds ${bytesMax} bytes${limitName === undefined ? '' : ` (${limitName})`}`,
    { limit: bytesMax },
    { hint },
  )
}
