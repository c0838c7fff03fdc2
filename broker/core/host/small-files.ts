// Synchronous access to the small files at the top of a data directory.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileMode } from '../../../loglets/ports/node-modes.ts'
import { syncDirectoryIfReadable } from './make-directory.ts'

/** Writes a file atomically and durably. */
export function writeDurably(path: string, name: string, text: string): void {
  const temporary = join(path, `${name}.new`)
  writeFileSync(temporary, text, { flush: true, mode: fileMode })
  renameSync(temporary, join(path, name))
  syncDirectoryIfReadable(path)
}

/** Undefined if the file does not exist. */
export function readOptional(file: string): string | undefined {
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    if ((error as { code?: string }).code === 'ENOENT') return undefined
    throw error
  }
}
